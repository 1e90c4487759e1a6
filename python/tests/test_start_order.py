"""A worker finds a local queue of separate processes, even if that queue starts later."""

import os
import subprocess
import sys

from support import daemon, eventually, free_address, run

PROGRAM = """
import mwqueue as mw

@mw.task
def repeat(count: int) -> str:
    return "x" * count
"""


def test_worker_waits_for_a_local_master(tmp_path):
    (tmp_path / "repeats.py").write_text(PROGRAM)
    address, log = free_address(), tmp_path / "log"
    env = {
        "PATH": os.environ["PATH"],
        "HOME": str(tmp_path),
        "PYTHONPATH": os.pathsep.join(map(os.path.abspath, sys.path)),
    }
    env |= {"MW_SERVERS": address, "MW_ACCESS": "none"}
    command = [sys.executable, "-m", "mwqueue", "worker", "repeats", "-c1"]
    with log.open("w") as file, subprocess.Popen(command, cwd=tmp_path, env=env, stderr=file) as worker:
        try:
            eventually(lambda: "waiting" in log.read_text())
            with (
                daemon("master", "--api-listen=127.0.0.1:0", env=env),
                daemon("server", f"--listen={address}", env=env),
            ):
                eventually(lambda: "ready as" in log.read_text())
                submit = "from repeats import repeat; print(len(repeat.submit(100_000).result(60)))"
                assert run(sys.executable, "-c", submit, cwd=tmp_path, env=env).strip() == "100000"
        finally:
            worker.kill()
    assert log.read_text().count("no queue found") == 1
