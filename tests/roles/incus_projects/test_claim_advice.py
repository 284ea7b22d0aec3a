"""The command that releases a tenant's uplink address contains names that the tenant has chosen."""

import shlex

import pytest

from meshctl.roles.incus_projects import claims

NAME = "it's;two words"


@pytest.mark.parametrize(
    "rows",
    [
        [("shop", "profile", f"{NAME}/eth0", "ipv4.routes.external", "192.0.2.8/32")],
        [("shop", "forward", NAME, "", "192.0.2.8")],
        [
            ("default", "network", "UPLINK", "ipv4.gateway", "192.0.2.1/24"),
            ("shop", "network", NAME, "network", "UPLINK"),
            ("shop", "network", NAME, "ipv4.nat.address", "192.0.2.8"),
        ],
    ],
)
def test_a_name_stays_one_word_of_the_command(rows):
    (claim,) = claims.from_rows(rows)
    assert NAME in shlex.split(claim.release)
