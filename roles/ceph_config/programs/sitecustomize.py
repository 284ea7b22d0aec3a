"""Give ceph-mgr's MgrModule the attribute NOTIFY_TYPES.

ceph-mgr 18.2 reads it from every module, most have none, and each time that is recorded as a crash of the module:
27 records at every start, and with them HEALTH_WARN (RECENT_MGR_MODULE_CRASH).
"""

import importlib.abc
import importlib.util
import sys
from collections.abc import Callable
from importlib.machinery import ModuleSpec
from types import ModuleType


class Mender(importlib.abc.MetaPathFinder):
    """An import hook that adds the attribute as soon as mgr_module is imported."""

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        if name != "mgr_module":
            return None
        sys.meta_path.remove(self)
        spec = importlib.util.find_spec(name)
        if spec is not None and spec.loader is not None:
            spec.loader.exec_module = mended(spec.loader.exec_module)  # type: ignore[method-assign, assignment]
        return spec


def mended(exec_module: Callable[[ModuleType], None]) -> Callable[[ModuleType], None]:
    def run(module: ModuleType) -> None:
        exec_module(module)
        if not hasattr(module.MgrModule, "NOTIFY_TYPES"):
            module.MgrModule.NOTIFY_TYPES = []

    return run


sys.meta_path.insert(0, Mender())
