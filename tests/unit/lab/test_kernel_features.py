"""A machine that cannot run a lab is told why, before anything is built."""

import pytest

from meshctl.lab import kernel_features
from meshctl.lab.errors import LabError


def test_every_missing_feature_is_named_with_its_error(tmp_path):
    probes = {"work": "true", "mount": "echo permission denied >&2; false", "attach": "false"}
    with pytest.raises(LabError, match=r"cannot mount \(permission denied\), nor attach \(it is unavailable\)$"):
        kernel_features.check(probes, (tmp_path,), 0)
    assert not list(tmp_path.iterdir())


def test_a_full_disk_is_refused(tmp_path):
    with pytest.raises(LabError, match="GiB are free"):
        kernel_features.check({}, (tmp_path,), 1 << 60)
