"""Show what will happen to each instance, and ask whether the maintenance may begin."""

from collections.abc import Awaitable, Callable, Sequence

import click

from meshctl.cli.examining import width
from meshctl.cli.options import Options
from meshctl.cli.prompt.consent import confirm, must_ask
from meshctl.cli.view.moves import lines
from meshctl.contract.maintenance import Move, refuse_what_does_not_fit
from meshctl.topology import Topology

AND_BACK = "Each instance returns the same way when its host is restored."


def announcement(
    options: Options, topology: Topology, what: str, *, yes: bool, remark: str = "", certain: bool = True
) -> Callable[[Sequence[Move]], Awaitable[None]]:
    """Return the function that shows the table and asks. Raises UsageError at once when nobody could be asked.

    `what` begins the question, and `remark` follows the table. `certain`: the hosts will be drained in any case, so an
    instance that does not fit refuses the run.
    """
    asking = must_ask(options, yes=yes)

    async def announce(moves: Sequence[Move]) -> None:
        if moves:
            click.echo("\n".join([*lines(moves, width()), *([remark] if remark else [])]), err=True)
        if certain:
            refuse_what_does_not_fit(moves, topology)
        if asking:
            await confirm(options, topology, what)

    return announce
