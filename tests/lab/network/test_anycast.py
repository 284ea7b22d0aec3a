"""One address on three guests answers the provider's routers while any one of the guests runs."""

import pytest

from tests.lab.guests import wait_for
from tests.lab.in_lan import example, write
from tests.lab.network.lan_guests import build_image
from tests.lab.steps import NODES, running_cluster, without_power

pytestmark = [pytest.mark.lab, pytest.mark.long]

ADDRESS = "198.51.100.53"
GUESTS = {f"dns{number}": node for number, node in enumerate(NODES, 1)}
FETCH = f"import urllib.request\nprint(urllib.request.urlopen('http://{ADDRESS}', timeout=3).read().decode())"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    directory = tmp_path_factory.mktemp("anycast")
    build_image(directory, default_route=True, own_address=ADDRESS)
    entries = {
        name: {"image": "small", "host": node, "networks": {"eth0": {"network": name, "anycast": [ADDRESS]}}}
        for name, node in GUESTS.items()
    }
    content = example(
        "uplink",
        virtual_machines=False,
        healing=False,  # Healing would bring a lost guest back, and hide whether the others take over.
        images={"small": {"file": "small.tar"}},
        networks={name: {"address": f"10.20.{name[-1]}.1/24"} for name in GUESTS},
        instances=entries,
    )
    yield from running_cluster("anycast", topology=write(directory / "my.yaml", content))


def wait_for_answers_of(lab, *guests):
    def answers():
        return {lab.there(router, "python3 -", given=FETCH).stdout.strip() for router in ("provider1", "provider2") * 3}

    wait_for(f"answers of {guests}", answers, 120, accept=set(guests).issuperset)


def test_a_second_run_changes_nothing(lab):
    assert lab.bootstrap()["changed"] == 0


@pytest.mark.parametrize("last", ["dns1", "dns2"])
def test_each_guest_answers_alone(lab, last):
    """The next test leaves only dns3."""
    wait_for_answers_of(lab, *GUESTS)
    stopped = " ".join(name for name in GUESTS if name != last)
    lab.ssh("node1", f"incus stop {stopped}")
    wait_for_answers_of(lab, last)
    lab.ssh("node1", f"incus start {stopped}")


def test_the_last_guest_answers_when_the_host_of_another_is_lost(lab):
    lab.ssh("node1", "incus stop dns2")
    with without_power(lab, "node1"):
        wait_for_answers_of(lab, "dns3")
