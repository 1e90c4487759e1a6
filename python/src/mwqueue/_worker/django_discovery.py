"""Importing the modules that define a Django project's tasks.

A failed import of an app's module `tasks` ends the worker. The worker logs any other failed import, and continues.
"""

from __future__ import annotations

import importlib
import logging
import os
import pkgutil
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from django.apps import apps
from django.conf import settings
from django.utils.module_loading import autodiscover_modules

_SKIPPED = re.compile(r"tests?|test_.*|.*_tests?|conftest|migrations|node_modules|__main__|__pycache__")
_IMPORT = re.compile(rb"\b(?:from|import) (?:django\.tasks|mwqueue)\b|\bfrom django import .*\btasks\b")
_DEFINITION = re.compile(rb"^(?:@|\w+ *= *)[\w.]*(?:task|failure_hook)\b", re.MULTILINE)


def import_tasks() -> None:
    """Import the `tasks` modules and the URLconf, which imports everything that the views can submit."""
    autodiscover_modules("tasks")
    own_apps = [app for app in apps.get_app_configs() if not app.name.startswith("django.")]
    for app in own_apps:
        _import_submodules(f"{app.name}.tasks")
    if isinstance(urlconf := getattr(settings, "ROOT_URLCONF", None), str):
        _import(urlconf)
    for app in own_apps:
        for module in _modules_with_decorators(app):
            _import(module)


def _import(module: str) -> None:
    try:
        importlib.import_module(module)
    except (Exception, SystemExit):
        logging.getLogger("mwqueue.task").exception("cannot import %s, so this worker omits its tasks", module)


def _import_submodules(package: str) -> None:
    for module in pkgutil.iter_modules(getattr(sys.modules.get(package), "__path__", [])):
        if _is_searched(module.name):
            _import(f"{package}.{module.name}")
            _import_submodules(f"{package}.{module.name}")


def _is_searched(name: str) -> bool:
    return name.isidentifier() and not _SKIPPED.fullmatch(name)


def _modules_with_decorators(app: Any) -> Iterator[str]:
    """Search an app's source. Projects that began with mwqueue 1.2 rely on this for modules that nothing imports."""
    for directory, subdirectories, files in os.walk(app.path):
        subdirectories[:] = sorted(filter(_is_searched, subdirectories))
        for path in (Path(directory, name) for name in sorted(files) if name.endswith(".py")):
            parts = path.relative_to(app.path).with_suffix("").parts
            module = ".".join((app.name, *parts)).removesuffix(".__init__")
            if module not in sys.modules and _is_searched(path.stem) and _has_decorator(path):
                yield module


def _has_decorator(path: Path) -> bool:
    try:
        source = path.read_bytes()
    except OSError:
        return False
    return (b"task" in source or b"mwqueue" in source) and bool(_IMPORT.search(source) and _DEFINITION.search(source))
