"""Importing the modules that define a Django project's tasks.

A failed import of an app's module `tasks` ends the worker. The worker logs any other failed import, and continues.
"""

from __future__ import annotations

import importlib
import logging
import pkgutil
import re
import sys

from django.apps import apps
from django.conf import settings
from django.utils.module_loading import autodiscover_modules

_SKIPPED = re.compile(r"tests?|test_.*|.*_tests?|conftest|migrations|node_modules|__main__|__pycache__")


def import_tasks() -> None:
    """Import the `tasks` modules and the URLconf, which imports everything that the views can submit."""
    autodiscover_modules("tasks")
    for app in apps.get_app_configs():
        if not app.name.startswith("django."):
            _import_submodules(f"{app.name}.tasks")
    if isinstance(urlconf := getattr(settings, "ROOT_URLCONF", None), str):
        _import(urlconf)


def _import(module: str) -> None:
    try:
        importlib.import_module(module)
    except (Exception, SystemExit):
        logging.getLogger("mwqueue.task").exception("cannot import %s, so this worker omits its tasks", module)


def _import_submodules(package: str) -> None:
    for module in pkgutil.iter_modules(getattr(sys.modules.get(package), "__path__", [])):
        if module.name.isidentifier() and not _SKIPPED.fullmatch(module.name):
            _import(f"{package}.{module.name}")
            _import_submodules(f"{package}.{module.name}")
