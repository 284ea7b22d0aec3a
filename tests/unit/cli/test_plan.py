"""What `plan` prints, from a preview made by hand."""

from dataclasses import replace

from meshctl.cli.view.diffs import as_json, lines, overview
from meshctl.engine.events import Change
from meshctl.engine.preview import Preview, Unknown
from meshctl.host.fake import FakeHost
from meshctl.services.apt import software
from meshctl.services.apt.distributions import SUPPORTED
from tests.clusters import cluster_of
from tests.unit.cli.conditions import TRIANGLE
from tests.unit.cli.previews import DIFF, PREVIEW
from tests.unit.cli.schemas import check_fields


def plain(*, whole: bool = False, preview: Preview = PREVIEW) -> list[str]:
    return list(lines(preview, style=lambda text, _colour: text, whole=whole))


def test_json_matches_its_schema() -> None:
    report = check_fields("plan", as_json(PREVIEW))
    assert report["summary"] == {"hosts": 2, "changes": 3}
    assert report["changes"][0]["diff"] == DIFF
    assert report["changes"][1]["command"] == "systemctl reload frr"


def test_text_shows_diffs_reasons_and_what_is_unknown() -> None:
    text = plain()
    assert text[:3] == ["Routing on node2", "  file  /etc/x", "    --- a/etc/x"]
    assert "    because: OSPF differs" in text
    assert text[text.index("These parts may need more changes after those above:") + 1] == "  OVN"
    assert "Preflight on node3: no disk" in text


def test_verbose_text_names_every_step_and_command() -> None:
    text = plain(whole=True)
    assert {"frr@node2", "smoke@node1", "  ovn@node1: after frr@node2 and 1 other step"} <= set(text)
    assert "preflight.verify on node3: no disk" in text
    assert text[-1] == "3 changes on 2 hosts; 1 step cannot be fully planned yet; 1 problem to fix first"


async def test_a_missing_package_is_one_line_and_the_smoke_test_is_summed_up() -> None:
    host = FakeHost("node2").on("sh -s *").on("dpkg-query *", "chrony\tinstalled\tok\n")
    await software.install(host, cluster_of(TRIANGLE), SUPPORTED[0], ["chrony"])
    installation = Change("system@node2", "node2", "command", host.ran[0], host.reasons[0])
    preview = Preview((installation, PREVIEW.changes[2]), (Unknown("smoke@node1", "node1", "", ("system@node2",)),), ())
    assert plain(preview=preview) == [
        "System on node2",
        "  install chrony",
        "",
        "1 change on 1 host; a bootstrap would also run the smoke test",
    ]
    assert plain(preview=preview, whole=True)[1:3] == ["  command  sh -s -- -- chrony", "    to install chrony"]
    assert as_json(preview)["summary"] == {"hosts": 2, "changes": 2}


def test_long_commands_are_cut_unless_asked_for() -> None:
    preview = Preview((replace(PREVIEW.changes[2], step="ovn@node1"),), (), ())
    assert max(map(len, plain(preview=preview))) < 120
    assert any("x" * 300 in line for line in plain(preview=preview, whole=True))


def test_diffs_are_coloured_like_git_diff() -> None:
    styled = list(lines(PREVIEW, style=lambda text, colour: f"<{colour}>{text}"))
    assert {"    <red>-old", "    <green>+new", "    <cyan>@@ -1 +1 @@"} <= set(styled)


def test_nothing_to_do_is_one_sentence() -> None:
    assert plain(preview=Preview((), (), ())) == ["Nothing to do: every host matches the topology."]


def test_a_sick_layer_is_never_nothing_to_do() -> None:
    text = plain(preview=Preview((), (), PREVIEW.problems))
    assert text == [
        "Preflight on node3: no disk",
        "  expected: /dev/sdb",
        "  seen:     nothing",
        "  advice:   Plug it in.",
        "Nothing to change, but 1 problem to fix: see above",
    ]


def shown(preview: Preview, *hosts: str) -> list[str]:
    return list(overview(preview, hosts, style=lambda text, _colour: text, more="meshctl plan t.yaml"))


TABLE = """\
  frr       node2  1 file, 1 service
  smoke     node1  1 command
  in total  node1  1 command
            node2  1 file, 1 service"""


def test_overview_counts_by_layer_and_host() -> None:
    assert shown(PREVIEW, "node1", "node2", "node3") == [
        "What would change:",
        TABLE,
        "  To see each change and its reason: meshctl plan t.yaml",
        "These roles cannot be fully planned until earlier steps have run: ovn",
        "Blocked: preflight.verify on node3: no disk",
    ]


def test_overview_says_the_same_of_several_hosts_once() -> None:
    changes = tuple(Change(f"frr@{node}", node, "file", f"/etc/{n}", "") for node in ("a", "b") for n in (1, 2))
    assert "  frr       every host  2 files" in shown(Preview(changes, (), ()), "a", "b")[1]
    assert "  frr       a, b  2 files" in shown(Preview(changes, (), ()), "a", "b", "c")[1]


def test_overview_of_a_cluster_that_is_only_ill() -> None:
    (line,) = shown(Preview((), (), ()), "a")
    assert line.startswith("No changes are needed, but some health checks fail")
    assert shown(Preview((), (), (), ("another one is kept",)), "a") == ["note: another one is kept"]
