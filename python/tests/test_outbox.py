"""The outbox on SQLite. TestInteropOutbox in internal/testing/outboxtest repeats the cases on PostgreSQL."""

import subprocess
import sys

from support import REPOSITORY


def test_outbox_on_sqlite():
    subprocess.run([sys.executable, "-m", "pytest", "tests/outbox_cases.py"], cwd=REPOSITORY / "python", check=True)
