"""`meshctl power`, and the power states that `doctor` reports."""

import json
import re

import asyncssh
import pytest

from meshctl.cli.main import run
from tests.fakes.bmc import ACTION_INFO, PASSWORD, SYSTEM, closed_port, serving, write_topology
from tests.unit.cli.schemas import check


@pytest.fixture
def bmc(tmp_path):
    with serving(tmp_path / "bmc.pem") as server:
        yield server


@pytest.fixture
def meshctl(bmc, tmp_path, capsys):
    def invoke(line, code=0, **settings):
        command, *arguments = line.split()
        topology = write_topology(tmp_path, port, **{"url": bmc.url, "fingerprint": bmc.fingerprint} | settings)
        result, output = run([command, *topology, *arguments]), capsys.readouterr()
        assert result == code, output
        assert PASSWORD not in output.out + output.err
        return output.out if "json" in arguments else output.out + output.err

    with closed_port() as port:
        yield invoke


def test_switching_is_idempotent_and_cuts_the_power_only_with_force(meshctl, bmc):
    for action in ("off --yes", "off --yes", "on", "on", "cycle --yes", "cycle --force --yes"):
        meshctl(f"power node1 {action}")
    assert bmc.resets == ["GracefulShutdown", "On", "GracefulShutdown", "On", "ForceOff", "On"]
    assert check(meshctl("power all status -o json"), "meshctl/power/1")["power"] == {"node1": "on"}


def test_a_host_that_ignores_the_power_button_keeps_its_power(meshctl, bmc):
    bmc.effects = {"PushPowerButton": "On", "ForceOff": "Off"}
    assert "cut its power with --force" in meshctl("power node1 cycle --yes --wait 0.1", 1)
    assert bmc.resets == ["PushPowerButton"]


@pytest.mark.parametrize(
    ("arguments", "settings", "message"),
    [
        ("node1 off", {}, "Pass --yes"),
        ("node1 off --yes --lab", {}, "lab have no BMC"),
        ("node1 on --force", {}, "--force applies only"),
        ("node1 off --yes", {"user": "nobody"}, "rejects the user nobody"),
    ],
)
def test_errors_change_nothing(meshctl, bmc, arguments, settings, message):
    assert message in meshctl(f"power {arguments}", 1, **settings)
    assert not bmc.resets


def test_reset_types_are_read_from_the_action_info(meshctl, bmc):
    bmc.info, bmc.effects = ACTION_INFO, {"PushPowerButton": "Off", "ForceOn": "On"}
    meshctl("power node1 cycle --yes")
    assert bmc.resets == ["PushPowerButton", "ForceOn"]
    assert "does not support ForceOff, only PushPowerButton, ForceOn" in meshctl("power node1 off --force --yes", 1)


def test_a_broken_link_to_the_action_info_does_not_prevent_a_reset(meshctl, bmc):
    bmc.info = f"{SYSTEM}/Missing"
    assert "node1  off" in meshctl("power node1 off --yes")


def error_body(*details, message="See ExtendedInfo."):
    return json.dumps({"error": {"message": message, "@Message.ExtendedInfo": details}})


@pytest.mark.parametrize(
    ("status", "body", "shown"),
    [
        (403, error_body({"Message": "The licence DCMS is needed"}), "403: The licence DCMS is needed"),
        (400, error_body({"MessageId": "iLO.2.InvalidOperation"}), "400: iLO.2.InvalidOperation"),
        (409, error_body(message=f"locked\x1b\nfor {PASSWORD}"), "409: locked for …"),
        (503, error_body({"Message": "not ready"}), "503: not ready"),
        (403, "<html>", "HTTP status 403"),
        (400, error_body(7, {"Message": []}, message={}), "HTTP status 400"),
    ],
)
def test_an_error_has_the_message_of_the_bmc(meshctl, bmc, status, body, shown):
    bmc.fault = lambda _method: (status, body)
    output = " ".join(meshctl("power node1 on --wait 0.1", 1).split())
    assert shown in output
    assert "password" not in output


@pytest.mark.parametrize("status", [503, None], ids=["busy", "connection lost"])
@pytest.mark.parametrize(("method", "resets"), [("GET", 0), ("POST", 1), ("GET", 1), ("POST", 2), ("GET", 2)])
def test_a_cycle_survives_a_failed_request_and_repeats_no_reset(meshctl, bmc, status, method, resets):
    faults = [(status, "")]
    bmc.fault = lambda seen: faults.pop() if faults and (seen, len(bmc.resets)) == (method, resets) else None
    assert "node1  on" in meshctl("power node1 cycle --yes --wait 1")
    assert (bmc.resets, faults) == (["GracefulShutdown", "On"], [])


def test_a_reset_that_a_busy_bmc_rejected_is_repeated(meshctl, bmc):
    bmc.state = bmc.effects["On"] = "Off"

    def reject_first_reset(method):
        if method == "POST" and len(bmc.resets) == 1:
            bmc.effects["On"] = "On"
            return 503, ""
        return None

    bmc.fault = reject_first_reset
    assert "node1  on" in meshctl("power node1 on")
    assert bmc.resets == ["On", "On"]


def test_a_bmc_that_was_never_reached_is_not_waited_for(meshctl):
    with closed_port() as port:
        assert "Check `bmc.url`" in meshctl("power node1 on", 1, url=f"https://127.0.0.1:{port}")


@pytest.mark.parametrize("fingerprint", [None, "ab" * 32])
def test_an_untrusted_server_gets_no_password_and_the_advice_works(meshctl, bmc, fingerprint):
    advised = re.search(r'fingerprint: "(\w+)"', meshctl("power node1 status", 1, fingerprint=fingerprint))[1]
    assert bmc.requests == 0
    assert meshctl("power node1 status", fingerprint=advised) == "node1  on\n"


def test_a_trusted_certificate_needs_no_fingerprint(meshctl, tmp_path, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "bmc.pem"))
    assert meshctl("power node1 status", fingerprint=None) == "node1  on\n"


def test_one_of_several_systems_must_be_named(meshctl, bmc):
    bmc.systems.append("/redfish/v1/Systems/2")
    assert SYSTEM in meshctl("power node1 off --yes", 6)
    assert not bmc.resets
    assert "node1  off" in meshctl("power node1 off --yes", url=bmc.url + SYSTEM)


def test_doctor_tells_off_from_unreachable(meshctl, bmc):
    assert "node1 is on, but unreachable: port" in meshctl("doctor", 4)
    bmc.state = "Off"
    assert re.search(r"node1 is off.*\n.*`meshctl power \S+ node1 on`", meshctl("doctor", 4))
    assert check(meshctl("doctor -o json", 4), "meshctl/doctor/1")["unreachable"][0]["power"] == "off"
    with closed_port() as port:
        assert "power: unknown; the BMC at" in meshctl("doctor", 4, url=f"https://127.0.0.1:{port}")


@pytest.mark.parametrize(("options", "seconds"), [([], 0.1), (["--wait=0"], 0.1), (["--wait=0.3"], 0.3)])
def test_verify_waits_for_a_booting_host(tmp_path, capsys, options, seconds):
    with closed_port() as port:
        arguments = write_topology(tmp_path, port, url=f"https://127.0.0.1:{port}")
        asyncssh.generate_private_key("ssh-ed25519").write_private_key(tmp_path / "key")
        with (tmp_path / "my.yaml").open("a") as file:
            file.write(f"  connect_timeout: 0.1\n  identity: {tmp_path}/key\n")
        assert run(["verify", *arguments, *options]) == 1
    assert f"tried for {seconds} s" in capsys.readouterr().err
