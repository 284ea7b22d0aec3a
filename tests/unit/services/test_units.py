"""Units of systemd, from what `systemctl show` printed on a host of the lab."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from meshctl.errors import CommandError, HostError, ParseError
from meshctl.host.fake import FakeHost
from meshctl.services.systemd.units import Unit, parse, refuse_masked, start_units, units, unread
from tests.roles.stand_ins import install_stand_ins
from tests.unit.services.local_host import LocalHost

SHOWN = (Path(__file__).parents[2] / "roles/ovn" / "data" / "units.txt").read_text()


def test_units_that_run() -> None:
    found = parse(SHOWN)
    assert found["ovn-northd.service"] == Unit("ovn-northd.service", "active", enabled=False)
    assert found["ovn-central.service"] == Unit("ovn-central.service", "active", enabled=True)
    assert found["ovn-central.service"].active


@pytest.mark.parametrize("files", [True, False])
async def test_systemd_looks_at_files_only_where_that_is_wanted(*, files: bool) -> None:
    host = FakeHost().on("systemctl show *", SHOWN)
    assert (await units(host, "ovn-northd.service", files=files))["ovn-northd.service"].active
    assert ("NeedDaemonReload" in host.queried[0]) is files


def test_a_unit_that_is_about_to_run() -> None:
    found = parse("Id=x.service\nActiveState=activating\nUnitFileState=disabled\nNeedDaemonReload=yes\n")
    assert (found["x.service"].runs, found["x.service"].active, found["x.service"].stale) == (True, False, True)


def test_a_unit_whose_start_waits_for_another_is_about_to_run() -> None:
    found = parse("Id=quick.service\nActiveState=inactive\nJob=823\n\nId=idle.service\nActiveState=inactive\nJob=\n")
    assert (found["quick.service"].runs, found["idle.service"].runs) == (True, False)


def test_until_the_next_boot_is_not_at_boot() -> None:
    assert not parse("Id=x.service\nActiveState=active\nUnitFileState=enabled-runtime\n")["x.service"].enabled


@pytest.mark.parametrize("state", ["masked", "masked-runtime"])
def test_a_masked_unit_is_refused_by_name_although_it_runs(state: str) -> None:
    found = parse(f"Id=x.service\nActiveState=active\nUnitFileState={state}\n\nId=y.service\nActiveState=active\n")
    with pytest.raises(HostError, match=r"masked.*: x.service$") as caught:
        refuse_masked(FakeHost(), found.values())
    assert caught.value.advice.endswith("`systemctl unmask x.service`")


def test_units_as_they_should_be_are_not_refused() -> None:
    refuse_masked(FakeHost(), parse(SHOWN).values())


async def test_a_unit_that_is_not_there_neither_runs_nor_starts_at_boot() -> None:
    host = FakeHost().on("systemctl show *", SHOWN)
    found = await units(host, "ovn-northd.service", "gone.service", "ceph-osd@*")
    assert found["gone.service"] == Unit("gone.service")
    assert found.keys() == {"ovn-northd.service", "gone.service"}, "patterns and the units of others are left out"


async def test_nonsense_names_the_command() -> None:
    host = FakeHost().on("systemctl show *", "Id=x.service\n")
    with pytest.raises(ParseError, match="systemctl show --all"):
        await units(host, "x.service")


async def test_services_that_were_started_too_often_are_forgiven() -> None:
    start, forgive = "systemctl start a.service b.service", "systemctl reset-failed a.service b.service"
    host = FakeHost().on(start, status=1, stderr="Job for b.service failed.")

    def forgiven() -> None:
        host.on(start)

    host.on(forgive, then=forgiven)
    await start_units(host, "a.service", "b.service", reason="they don't run")
    assert host.ran == [start, forgive, start]


async def test_a_service_that_fails_is_quoted() -> None:
    host = FakeHost().on("systemctl restart a.service", status=1, stderr="Job for a.service failed.")
    host.on("systemctl reset-failed a.service").on("journalctl * _SYSTEMD_UNIT=a.service", "no such file\n")
    with pytest.raises(CommandError, match=r"no such file \(`systemctl restart a.service` exited with 1\)") as caught:
        await start_units(host, "a.service", reason="new code", restart=True)
    assert caught.value.advice == "For the full log, run on that host: journalctl -u a.service"
    host.on("journalctl *", "")
    with pytest.raises(CommandError, match=r"Job for a\.service failed"):
        await start_units(host, "a.service", reason="new code", restart=True)


async def test_of_several_services_the_one_that_fails_is_quoted() -> None:
    host = FakeHost().on("systemctl start *", status=1, stderr="Job for a@11.service failed.")
    host.on("systemctl reset-failed *").on("journalctl -q -n 3 -o cat _SYSTEMD_UNIT=a@11.service", "no such file\n")
    with pytest.raises(CommandError, match="no such file") as caught:
        await start_units(host, "a@1.service", "a@11.service", reason="stopped")
    assert caught.value.advice == "For the full log, run on that host: journalctl -u a@11.service"


@pytest.mark.parametrize(
    ("started", "found"), [(-60.0, ["new"]), (60.0, []), (None, [])], ids=["before", "afterwards", "never"]
)
async def test_a_unit_has_not_read_what_changed_after_its_start(tmp_path, started, found):
    when = f"{datetime.now(UTC) + timedelta(seconds=started):%a %Y-%m-%d %H:%M:%S.%f} UTC" if started else ""
    host = LocalHost(environment=install_stand_ins(tmp_path, {"systemctl": f"echo '{when}'"}))
    (tmp_path / "new").touch()
    paths = [str(tmp_path / name) for name in ("new", "missing")]
    assert await unread(host, "a.service", *paths) == [str(tmp_path / name) for name in found]
    assert await unread(host, "a.service") == []
