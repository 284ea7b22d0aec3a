"""Show what will happen to each instance, and ask whether the maintenance may begin."""

import sys
from collections.abc import Awaitable, Callable, Sequence

from meshctl.cli.options import Options
from meshctl.cli.prompt.consent import confirm, must_ask
from meshctl.cli.view.moves import lines
from meshctl.cli.view.wrapping import echo_lines, terminal_width
from meshctl.contract.maintenance import Move, refuse_what_does_not_fit
from meshctl.topology import Topology

AND_BACK = "An instance that leaves its original host moves back when that host is restored."


def announcement(
    options: Options, topology: Topology, what: str, *, yes: bool, remark: str = "", certain: bool = True
) -> Callable[[Sequence[Move]], Awaitable[None]]:
    """Return a callback that lists the planned instance migrations and asks for confirmation.

    `what` is the beginning of the question, and `remark` is printed below the list. `certain` means that the hosts will
    definitely be drained. In that case, the callback refuses the run if no other host has room for an instance.

    Raises UsageError immediately if confirmation is required and there is no terminal.
    """
    asking = must_ask(options, yes=yes)

    async def announce(moves: Sequence[Move]) -> None:
        if moves:
            echo_lines([*lines(moves, terminal_width(sys.stderr)), *([remark] if remark else [])], err=True)
        if certain:
            refuse_what_does_not_fit(moves, topology)
        if asking:
            await confirm(options, topology, what)

    return announce
