"""The command `manage.py mw_relay`."""

import argparse
import signal
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.db import connections

from ..._relay import run


class Command(BaseCommand):  # type: ignore[misc]
    help = "Submit the committed tasks of the outbox to mw, until SIGTERM or Ctrl-C."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("database", nargs="?", default="default", help="the alias of the outbox's database")

    def handle(self, database: str, **_: Any) -> None:
        if database not in connections:
            raise CommandError(f"there is no database {database!r}; DATABASES has {', '.join(connections)}")
        received: list[int] = []

        def stop(number: int, frame: object) -> None:
            received.append(number)
            signal.signal(number, signal.SIG_DFL)  # A second signal does not wait for the batch.

        for number in signal.SIGTERM, signal.SIGINT:
            signal.signal(number, stop)
        run(database, lambda: bool(received))
