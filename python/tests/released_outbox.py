"""A Django site with an outbox, written for mwqueue 1.2.0. Do not adapt it: the recordings hold its rows.

internal/testing/upgrade/python_data_recording_test.go records it.
"""

import sys

import django
import django.conf
import django.core.management
import django.db
import released_functions as functions


def migrate(file: str) -> None:
    """Set up Django with an SQLite database, and apply the outbox's migrations."""
    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": file}
    django.conf.settings.configure(INSTALLED_APPS=["mwqueue.outbox"], DATABASES={"default": database})
    django.setup()
    django.core.management.call_command("migrate", verbosity=0)


def enqueue(queue: str) -> None:
    from mwqueue import outbox

    with django.db.transaction.atomic():
        for options in {}, {"order_key": queue}, {"order_key": queue}, {"key": queue, "key_for": "1h"}:
            task = functions.echo.options(queue=queue, **options)
            outbox.enqueue(task.prepare(functions.FIRST, *functions.REST, **functions.NAMED))


if __name__ == "__main__":
    migrate(sys.argv[1])
    enqueue(sys.argv[2])
    print(*django.db.connection.connection.iterdump(), sep="\n")
