"""A project's restriction is never lifted for an import while a tenant can use the project."""

import json
from types import SimpleNamespace

import pytest

from meshctl.backup.incus.permissions import importing
from meshctl.errors import RefusedError
from meshctl.host.fake import FakeHost
from tests.roles import golden


async def test_only_the_projects_own_tenants_are_named_and_nothing_is_changed():
    trusted = [{"name": f"of-{name}", "restricted": True, "projects": [name]} for name in ("blog", "shop")]
    host = FakeHost().on("*/projects/blog", '{"config": {"restricted": "true"}}').on("*/cert*", json.dumps(trusted))
    item = SimpleNamespace(project="blog", body={"type": "container"})
    with pytest.raises(RefusedError, match="while of-blog can use blog"):
        await importing(host, golden.topology("triangle"), item).__aenter__()
    assert host.ran == host.safeguards == []
