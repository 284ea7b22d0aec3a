"""The rules by which an omission is either excluded or a failure."""

import pytest

from meshctl.backup.omissions import record_omissions
from meshctl.backup.selection import Selection
from meshctl.contract.backup import Omission
from meshctl.errors import HostsError

OMISSIONS = [Omission("a pool", "unmanaged"), Omission("versions", "history")]


@pytest.mark.parametrize(
    ("selection", "expected"),
    [
        (Selection(), [True, True]),
        (Selection(without=["unmanaged"]), [False, False]),
        (Selection(without=["history"]), [True, True]),
        (Selection(exclude=["data"]), [False, True]),
        (Selection(only=["data"]), [True, False]),
        (Selection(only=["web"]), [True, False]),
        (Selection(only=["db"]), [False, False]),
    ],
)
def test_the_selection_decides_which_omissions_count(selection, expected):
    omissions = [Omission("a volume of web", "unmanaged", "data", ["web"]), Omission("a pool", "unmanaged")]
    assert list(map(selection.wants, omissions)) == expected
    assert selection.seen <= {"data"}


def test_an_omission_that_is_not_excluded_fails_and_names_its_kind():
    left_out = []
    with pytest.raises(HostsError) as failure:
        record_omissions(OMISSIONS, Selection(without=["history"]), left_out, "node1")
    (error,) = failure.value.errors
    assert (left_out, error.host, "add `unmanaged` to `without`" in error.message) == (["versions"], "node1", True)
    assert "--without unmanaged" in error.advice


def test_a_backup_of_the_configuration_alone_excludes_all_data():
    record_omissions(OMISSIONS, None, left_out := [], "node1")
    assert left_out == ["a pool", "versions"]
