"""A seed determines the events of a life, and every life's topology is valid."""

import pytest
import yaml

from meshctl.topology import load
from tests.life.events import EVENTS, SHARES, choose_events, choose_share
from tests.life.rough_hour import choose_rough_events
from tests.life.topologies import LAYOUTS, create_topology


def test_a_seed_repeats_its_events_and_a_longer_life_begins_with_them():
    events = choose_events("triangle", 7, 20)
    assert choose_events("triangle", 7, 50)[:20] == events
    assert choose_events("triangle", 8, 20) != events


def test_every_event_can_be_chosen():
    chosen = {name for seed in range(30) for name in choose_events("triangle", seed, 21)}
    assert chosen == set(EVENTS) - {"rotate_keys"}  # test_key_rotation.py runs that one.


@pytest.mark.parametrize("seed", range(5))
def test_every_kind_of_event_happens_on_some_layout(seed):
    kinds = {layout: [name.removeprefix("killed_") for name in choose_share(layout, seed)] for layout in LAYOUTS}
    for layout in LAYOUTS:
        assert sorted(kinds[layout]) == sorted(event.__name__ for event in SHARES[layout])
    left = {name for name in EVENTS if not name.startswith("killed_")}.difference(*kinds.values())
    assert left == {"half_dead", "rotate_keys"}  # test_key_rotation.py runs these.


@pytest.mark.parametrize("layout", LAYOUTS)
def test_the_topology_is_valid(layout, tmp_path):
    for image in ("workload.tar", "workload-vm.tar"):
        (tmp_path / image).touch()
    (path := tmp_path / "life.yaml").write_text(yaml.safe_dump(create_topology(layout, tmp_path)))
    assert len(load(path).nodes) == (1 if layout == "single" else 3)


def test_a_rough_hour_has_every_kind_of_event_and_begins_like_a_shorter_run():
    hour, start = (choose_rough_events(1, minutes, ["node1", "node2", "node3"]) for minutes in (60, 10))
    assert hour[: len(start)] == start
    assert {one.part for one in start} == {"disk", "cable", "lan_port", "card", "router"}
    assert 3600 <= sum(one.seconds + one.quiet for one in hour) < 3800
