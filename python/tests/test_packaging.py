"""Installation into clean virtual environments, without a package index."""

import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from support import PATIENCE, REPOSITORY, code_blocks, eventually, run

import mwqueue as mw
from mwqueue.testing import find_mw

SOURCE = REPOSITORY / "python"


def test_versions_agree():
    assert tomllib.loads((SOURCE / "pyproject.toml").read_text())["project"]["version"] == mw.__version__
    release = mw.__version__.replace(".dev0", "-dev")
    assert f'const release = "{release}"' in (REPOSITORY / "cmd/mw/version.go").read_text()


def build(kind, directory):
    """Return what to pass to pip install."""
    if kind == "git":  # The commit includes the working tree's uncommitted changes.
        shutil.copytree(SOURCE, directory / "python", ignore=shutil.ignore_patterns(".*", "__pycache__"))
        identity = "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"
        for command in ["init"], ["add", "."], [*identity, "commit", "-m", "test"]:
            run("git", *command, cwd=directory)
        return f"git+{directory.as_uri()}#subdirectory=python"
    if kind == "wheel":  # The standard front end builds the sdist, and then the wheel from the sdist.
        run(sys.executable, "-m", "build", "--no-isolation", "--outdir", directory, SOURCE)
    else:
        platform = f"{sys.platform}-{'amd64' if os.uname().machine == 'x86_64' else 'arm64'}"
        script = SOURCE / "build_backend.py"
        run(sys.executable, script, directory, "1.6.0-dev+g123", REPOSITORY / "LICENSE", f"{platform}={find_mw()}")
    (wheel,) = (path for path in directory.glob("*.whl") if path.name.endswith("-any.whl") == (kind == "wheel"))
    return wheel


@pytest.mark.parametrize("kind", ["wheel", "git", "platform"])
def test_readme_example_runs_after_installation(kind, tmp_path, mw_dev, request):
    (tmp_path / "build").mkdir()
    # MW_TEST_PYTHON selects another interpreter, such as the oldest supported version.
    run(os.environ.get("MW_TEST_PYTHON", sys.executable), "-m", "venv", "--without-pip", tmp_path / "venv")
    python = tmp_path / "venv/bin/python"
    env = {"PATH": f"{python.parent}:{os.defpath}:{Path(shutil.which('git')).parent}", "HOME": str(tmp_path)}
    source = build(kind, tmp_path / "build")
    run(sys.executable, "-m", "pip", "--python", python, "install", "--no-index", "--no-compile", source, env=env)
    (package,) = tmp_path.glob("venv/lib/*/site-packages/mwqueue")
    assert (package / "py.typed").exists()

    def start(*command):
        process = subprocess.Popen(command, env=env, cwd=tmp_path)
        request.addfinalizer(lambda: (process.terminate(), process.wait(PATIENCE)))

    if kind == "platform":  # The wheel is the whole set-up, and the client finds the queue by itself.
        start(python.parent / "mw", "dev", "--workers=1", "--listen=127.0.0.1:0", "--api-listen=127.0.0.1:0")
        eventually((tmp_path / ".local/state/mw/dev-login.json").exists)
    else:
        env |= mw_dev.env
    (tmp_path / "words.py").write_text(code_blocks("README.md")[0])
    start(python, "-m", "mwqueue", "worker", "words", "-c1")
    assert run(python, "words.py", env=env, cwd=tmp_path) == "3\n[1, 2]\n"
