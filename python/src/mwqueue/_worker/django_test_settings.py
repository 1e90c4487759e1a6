"""Django's test databases and mailers, which a test passes to the worker that it starts.

The worker reads the project's settings again, and these name the real databases and the real mail server.
"""

from __future__ import annotations

import inspect
import json
import os
import sys
import warnings
from collections.abc import Collection
from typing import Any, NoReturn

from .._base.errors import Permanent

_VARIABLE = "MW_DJANGO_TEST_SETTINGS"
_ADDRESS = ("ENGINE", "NAME", "USER", "PASSWORD", "HOST", "PORT")
_MEMORY_MAILER = "django.core.mail.backends.locmem.EmailBackend"
_MAIL_ADDRESS = ("HOST", "PORT", "HOST_USER", "HOST_PASSWORD", "USE_TLS", "USE_SSL", "FILE_PATH")  # after "EMAIL_"
_NOT_SET_UP = "the test has not set it up; use the fixture transactional_db, or a TransactionTestCase"


def worker_environment(requested: Collection[str] = ()) -> dict[str, str]:
    """Return the variables for a worker. Outside of Django's test environment, there are none.

    `requested` has the aliases of the databases that pytest-django has set up for the running test.
    """
    if not hasattr(sys.modules.get("django.core.mail"), "outbox"):  # Django's test runner and pytest-django create it.
        return {}
    from django.conf import settings
    from django.db import connections

    databases = {each.alias: _describe(each, each.alias in requested) for each in connections.all()}
    variables = {_VARIABLE: json.dumps({"databases": databases, **_mail_settings()}, default=str)}
    if settings.SETTINGS_MODULE and not os.environ.get("DJANGO_SETTINGS_MODULE"):
        variables["DJANGO_SETTINGS_MODULE"] = settings.SETTINGS_MODULE
    return variables


def _has_mailers() -> bool:
    """Report whether the project configures mail with MAILERS. Django then forbids the setting EMAIL_BACKEND."""
    import django
    from django.conf import settings

    return django.VERSION >= (6, 1) and hasattr(settings, "MAILERS")


def _mail_settings() -> dict[str, Any]:
    from django.conf import settings

    if _has_mailers():
        return {"mailers": settings.MAILERS}
    with warnings.catch_warnings(action="ignore"):  # Django 6.1 deprecates these settings.
        # If the test has chosen a backend that delivers mail, the project's address would name the real server.
        address = () if settings.EMAIL_BACKEND == _MEMORY_MAILER else _MAIL_ADDRESS
        names = [f"EMAIL_{name}" for name in ("BACKEND", *address)]
        return {"email": {name: getattr(settings, name) for name in names if hasattr(settings, name)}}


def _replace_mailers(test: dict[str, Any]) -> None:
    """Use the test's mailers. The worker can have other settings, so its further mailers only store in memory."""
    from django.conf import settings

    if _has_mailers():
        settings.MAILERS = {alias: {"BACKEND": _MEMORY_MAILER} for alias in settings.MAILERS} | test.get("mailers", {})
        return
    with warnings.catch_warnings(action="ignore"):
        for name, value in test.get("email", {"EMAIL_BACKEND": _MEMORY_MAILER}).items():
            setattr(settings, name, value)


def _describe(connection: Any, is_requested: bool) -> dict[str, Any]:
    """Return the address of a test database, or the reason why a worker cannot use it."""
    from django.db import connections

    fields = connection.settings_dict
    test = connections[fields["TEST"]["MIRROR"] or connection.alias].settings_dict["TEST"]
    if connection.vendor == "sqlite" and connection.is_in_memory_db():
        return {"refusal": 'it is in the test\'s memory; give it a file name with "TEST": {"NAME": "test.db"}'}
    is_given = is_requested or _is_declared_by_test_case(connection)
    # A worker can also start before the test, in a shared fixture. A parallel run appends a number to the name.
    if not is_given and not str(fields["NAME"]).startswith(os.path.splitext(test["NAME"] or "test_")[0]):
        return {"refusal": _NOT_SET_UP}
    if connection.in_atomic_block:
        return {"refusal": "the test's transaction hides its rows; use transactional_db, or a TransactionTestCase"}
    return {"address": {name: fields[name] for name in _ADDRESS}, "is_given": is_given}


def _is_declared_by_test_case(connection: Any) -> bool:
    """Report whether a test case of Django is running, and lists a database in its attribute `databases`."""
    from django.test import TransactionTestCase

    frame = inspect.currentframe()
    while frame:
        case = frame.f_locals.get("self")
        if issubclass(type(case), TransactionTestCase):
            databases = type(case).databases  # type: ignore[union-attr]
            return databases == "__all__" or connection.alias in databases
        frame = frame.f_back
    return False


def apply() -> bool:
    """Switch a worker's child process to the settings of the test that has started it, and report whether it did."""
    if _VARIABLE not in os.environ:
        return False
    from django.conf import settings
    from django.db import connections
    from django.db.backends.signals import connection_created

    if not (settings.configured or os.environ.get("DJANGO_SETTINGS_MODULE")):
        return False  # A task module may still call settings.configure.
    test = json.loads(os.environ.pop(_VARIABLE))
    _replace_mailers(test)
    refusals = {}
    for alias, fields in settings.DATABASES.items():
        database = test["databases"].get(alias, {})
        if "address" in database and (database["is_given"] or not _is_real(database["address"], fields)):
            fields.update(database["address"])
        else:  # Tasks that make no query must still run.
            refusals[alias] = database.get("refusal", _NOT_SET_UP)
            fields.update(ENGINE="django.db.backends.sqlite3", NAME=":memory:", OPTIONS={})
    for connection in connections.all(initialized_only=True):
        connection.close()
        del connections[connection.alias]

    def refuse_queries(connection: Any, **_: object) -> None:
        def refuse(*_: object) -> NoReturn:
            raise Permanent(f"the worker cannot use the test database {connection.alias!r}: {reason}")

        if reason := refusals.get(connection.alias):
            connection.execute_wrappers.append(refuse)

    connection_created.connect(refuse_queries, weak=False)
    return True


def _is_real(address: dict[str, Any], configured: dict[str, Any]) -> bool:
    """Report whether an address is the project's real database, although its name looks like a test database's."""
    name = str(configured.get("NAME"))
    return address["NAME"] == name and name != str(configured.get("TEST", {}).get("NAME"))
