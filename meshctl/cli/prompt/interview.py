# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The questions of `init`. Each answer comes from an option, the terminal or a default, and is validated."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from meshctl.cli.prompt.asking import Check, Operator

if TYPE_CHECKING:
    from meshctl.discover.answers import Answers, Uplink

NONE = "-"


@dataclass(frozen=True)
class Given:
    """The answers that were given as command-line options."""

    name: str | None = None
    nodes: Sequence[str] = ()
    management_nic: str | None = None
    disks: Sequence[str] = ()
    no_disks: bool = False
    cables: Sequence[str] = ()
    uplink_parent: str | None = None
    uplink_gateway: str | None = None
    uplink_range: str | None = None
    lan: bool | None = None
    loopbacks: str | None = None
    links: str | None = None
    login: Mapping[str, Any] = field(default_factory=dict)

    def missing(self) -> list[str]:
        """Return the missing options that are required when there is no terminal."""
        disks = [] if self.disks or self.no_disks else ["--disk (or --no-disks)"]
        uplink = (("--uplink-gateway", self.uplink_gateway), ("--uplink-range", self.uplink_range))
        open_ = [option for option, value in uplink if self.uplink_parent and not value]
        return [*([] if self.nodes else ["--node"]), *disks, *open_]


def interview(given: Given, operator: Operator | None) -> "Answers":
    """Collect and validate all answers. Raises UsageError for invalid or missing options."""
    from meshctl.errors import UsageError

    if (given.uplink_gateway or given.uplink_range) and not given.uplink_parent:
        raise UsageError(
            "--uplink-parent is missing", advice="Specify the NIC that is connected to the uplink network."
        )
    if given.uplink_range and not given.uplink_gateway:
        raise UsageError(
            "--uplink-gateway is missing", advice="Pass the router of the network that contains --uplink-range."
        )
    if given.disks and given.no_disks:
        raise UsageError("--disk and --no-disks contradict each other", advice="Omit one of the two options.")
    if operator is None and (missing := given.missing()):
        advice = "Use a terminal, or pass the answers: meshctl init --node node1=192.0.2.11 --disk node1:/dev/sdb …"
        raise UsageError(
            f"there is no terminal to ask questions, and these options are missing: {', '.join(missing)}", advice=advice
        )
    return _Interview(given, operator).answers()


class _Interview:
    def __init__(self, given: Given, operator: Operator | None) -> None:
        from meshctl.discover.answers import Answers

        self._given = given
        self._operator = operator
        self._so_far = Answers(login=given.login, loopbacks=given.loopbacks, links=given.links)

    def answers(self) -> "Answers":
        self._take("--loopbacks, --links, --user, --port, --identity", self._so_far)
        self._name()
        self._hosts()
        self._management()
        self._disks()
        self._cables()
        self._uplink()
        self._lan()
        self._prefixes()
        return self._so_far

    def _take(self, option: str, answers: "Answers", but: Collection[str] = ()) -> None:
        """Accept the answers that an option provides. Raises UsageError if they make the topology invalid."""
        from meshctl.discover.answers import faults

        self._refuse(option, faults(answers, but))
        self._so_far = answers

    def _refuse(self, option: str, errors: Sequence[str]) -> None:
        from meshctl.errors import UsageError

        if errors:
            advice = "Write names, addresses and paths as in a topology file; see docs/reference/topology.md."
            raise UsageError(f"{option}: {'; '.join(errors)}", advice=advice)

    def _ask(
        self,
        question: str,
        default: str | None,
        taking: "Callable[[str], Answers]",
        first: Check = lambda _answer: [],
        but: Collection[str] = (),
    ) -> None:
        """Ask until the answer results in a valid topology. `first` is an additional check that runs beforehand."""
        from meshctl.discover.answers import faults

        if operator := self._operator:
            answer = operator.ask(question, default, lambda text: first(text) or faults(taking(text), but))
            self._so_far = taking(answer)

    def _name(self) -> None:
        if self._given.name is not None:
            self._take("--name", replace(self._so_far, cluster=self._given.name))
        else:
            self._ask("The cluster's name", self._so_far.cluster, lambda text: replace(self._so_far, cluster=text))

    def _hosts(self) -> None:
        from meshctl.discover import answers as found

        updated = self._so_far
        for text in self._given.nodes:
            self._refuse("--node", found.duplicate_name_errors(updated, text))
            updated = found.with_node(updated, text)
        if self._given.nodes or not self._operator:
            self._take("--node", updated, but=("disconnected",))
            return
        number = int(self._operator.ask("How many hosts", "3", _number))
        for i in range(1, number + 1):
            self._ask(
                f"Host {i}, ADDRESS or NAME=ADDRESS",
                found.next_node(self._so_far),
                lambda text: found.with_node(self._so_far, text),
                lambda text: found.duplicate_name_errors(self._so_far, text),
            )

    def _management(self) -> None:
        if self._given.management_nic is not None:
            updated = replace(self._so_far, management_nic=self._given.management_nic)
            self._take("--management-nic", updated, but=("disconnected",))
        else:
            usual = self._so_far.management_nic
            question = "NIC that has this address on every host"
            self._ask(question, usual, lambda text: replace(self._so_far, management_nic=text))

    def _disks(self) -> None:
        from meshctl.discover.answers import with_disk

        updated = self._so_far
        for text in self._given.disks:
            node, _, path = text.partition(":")
            self._refuse("--disk", _check_node(node, updated.nodes))
            updated = with_disk(updated, node, [path])
        if self._given.disks or self._given.no_disks or not self._operator:
            self._take("--disk", updated, but=("disconnected",))
            return
        default: str | None = "/dev/sdb"
        for node in self._so_far.nodes:
            question = f"Empty disks of {node} for Ceph ({NONE}: none)"
            self._ask(question, default, lambda text, node=node: with_disk(self._so_far, node, _words(text)))  # type: ignore[misc]
            default = _suggested_disks(self._so_far.disks[node])

    def _cables(self) -> None:
        from meshctl.discover.answers import cable

        if self._given.cables:
            self._take("--cable", replace(self._so_far, cables=[cable(text) for text in self._given.cables]))
            return
        if not self._operator or len(self._so_far.nodes) == 1:
            self._take("--cable", self._so_far)
            return
        usual = replace(self._so_far, uplink=_uplink(self._given)).wired()
        self._operator.tell(
            "\n".join([f"Cables (`{DISCOVER}` can detect them on running hosts):", *(f"  {one}" for one in usual)])
        )
        if self._operator.ask("Are the hosts cabled like this (n: enter the cables)", "y", _yes_or_no) in YES:
            self._so_far = replace(self._so_far, cables=usual)
        else:
            self._typed_cables()

    def _typed_cables(self) -> None:
        from meshctl.discover.answers import cable

        self._so_far = replace(self._so_far, cables=[])
        done = False
        while not done:
            before = tuple(self._so_far.cables or ())

            def taking(text: str, before: tuple[str, ...] = before) -> "Answers":
                return replace(self._so_far, cables=(*before, cable(text)) if text else before)

            question = f"Cable {len(before) + 1}, like node1:eth1=node2:eth2 (empty: done)"
            self._ask(question, "", taking, lambda text: [] if text else self._apart(), but=("disconnected",))
            done = len(self._so_far.cables or ()) == len(before)

    def _apart(self) -> list[str]:
        from meshctl.discover.answers import faults

        return faults(self._so_far)

    def _uplink(self) -> None:
        if self._given.uplink_parent is not None:
            self._take("--uplink-parent", replace(self._so_far, uplink=_uplink(self._given, "nic")))
            if self._given.uplink_gateway is not None:
                self._take("--uplink-gateway", replace(self._so_far, uplink=_uplink(self._given, "gateway")))
            if self._given.uplink_range is not None:
                self._take("--uplink-range", replace(self._so_far, uplink=_uplink(self._given)))
        else:
            own = self._so_far.management_nic
            question = (
                f"Uplink NIC for the instances' outside traffic ({own}: share the management NIC; {NONE}: none yet)"
            )
            self._ask(question, NONE, lambda text: replace(self._so_far, uplink=_uplink_on_nic(text)))
        self._rest_of_uplink()

    def _rest_of_uplink(self) -> None:
        uplink = self._so_far.uplink
        if uplink and uplink.gateway is None:
            self._ask(
                "Router of the uplink, like 203.0.113.1/24", self._so_far.lan()[0], lambda text: self._up(gateway=text)
            )
        if uplink and uplink.range is None:
            self._ask("Uplink addresses for OVN, FIRST-LAST", self._so_far.lan()[1], lambda text: self._up(range=text))

    def _up(self, **answered: str) -> "Answers":
        uplink = self._so_far.uplink
        return replace(self._so_far, uplink=replace(uplink, **answered) if uplink else None)

    def _lan(self) -> None:
        """Ask about the LAN only in the full dialogue, so that scripts which pass options meet no new question."""
        from meshctl.discover.answers import faults

        if self._given.lan is not None:
            self._take("--lan", replace(self._so_far, in_lan=self._given.lan))
        elif not self._given.nodes and self._so_far.only_lan and not faults(replace(self._so_far, in_lan=True)):
            question = "Should new instances get their addresses from your router, like PCs in the LAN"
            self._ask(question, "y", lambda text: replace(self._so_far, in_lan=text in YES), _yes_or_no)

    def _prefixes(self) -> None:
        loopbacks, links = self._so_far.prefixes()
        if self._given.loopbacks is None:
            question = "Subnet for the hosts' loopback addresses"
            self._ask(question, loopbacks, lambda text: replace(self._so_far, loopbacks=text))
        if self._given.links is None:
            self._ask("Subnet for the cables' addresses", links, lambda text: replace(self._so_far, links=text))


DISCOVER = "meshctl discover"
YES, NO = ("y", "yes"), ("n", "no")


def _number(text: str) -> list[str]:
    from meshctl.discover.answers import MOST_HOSTS

    fine = text.isascii() and text.isdecimal() and len(text) < 4 and 1 <= int(text) <= MOST_HOSTS  # noqa: PLR2004
    return [] if fine else [f"expected a number from 1 to {MOST_HOSTS}; found {text[:40]!r}"]


def _yes_or_no(text: str) -> list[str]:
    return [] if text in {*YES, *NO} else [f"expected y or n; found {text[:40]!r}"]


def _check_node(node: str, nodes: Collection[str]) -> list[str]:
    return [] if node in nodes else [f"there is no node {node!r}; the nodes are: {', '.join(list(nodes)[:10])}"]


def _suggested_disks(paths: Sequence[str]) -> str | None:
    """Return the previous host's disk paths as the default answer for the next host.

    Return None for paths under /dev/disk/by-id, because they contain serial numbers, which differ between hosts.
    """
    return None if any("/by-id/" in path for path in paths) else " ".join(paths) or NONE


def _words(text: str) -> list[str]:
    return [] if text == NONE else text.replace(",", " ").split()


def _uplink_on_nic(text: str) -> "Uplink | None":
    from meshctl.discover.answers import Uplink

    return None if text == NONE else Uplink(text)


def _uplink(given: Given, upto: str = "range") -> "Uplink | None":
    """Build the uplink settings from the `--uplink-*` options.

    `upto` names the last field to include: "nic", "gateway" or "range". This lets the caller validate the options one
    at a time.
    """
    from meshctl.discover.answers import Uplink

    if given.uplink_parent is None:
        return None
    whole = Uplink(given.uplink_parent, given.uplink_gateway, given.uplink_range)
    return {
        "nic": Uplink(whole.nic),
        "gateway": replace(whole, range=None),
        "range": whole,
    }[upto]
