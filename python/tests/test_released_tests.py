"""The releases' own tests, from the Git history, against the working tree's package and server.

Tests that use private names are removed. A file whose other tests are unchanged in a later release or in the working
tree runs only with --released-all. The releases before the latest run only with --released-earlier.
"""

import functools
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import releases
from support import REPOSITORY, run

CHANGES = releases.python_changes()
VERSIONS = list(CHANGES)

# These files and tests check the repository instead of the package.
OMITTED = ("test_api_page.py", "test_layers.py", "test_packaging.py", "test_released_")
OMITTED_TESTS = [
    "tests/test_docs.py::test_every_option_is_documented",
    "tests/test_library_values.py::test_keyed_payloads_equal_those_of_the_last_release",
]
NO_TESTS = pytest.ExitCode.NO_TESTS_COLLECTED


def selected_versions(config: pytest.Config) -> list[str]:
    return VERSIONS if config.getoption("--released-earlier") else VERSIONS[-1:]


def files_of(version: str) -> list[str]:
    names = run("git", "ls-tree", "--name-only", f"{releases.COMMIT_OF[version]}:python/tests", cwd=REPOSITORY).split()
    return [name for name in names if name.startswith("test_") and not name.startswith(OMITTED)]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    versions = selected_versions(metafunc.config)
    if "name" in metafunc.fixturenames:
        metafunc.parametrize(("version", "name"), [(each, name) for each in versions for name in files_of(each)])
    elif "version" in metafunc.fixturenames:
        metafunc.parametrize("version", versions)


def later_versions(version: str) -> list[str]:
    return VERSIONS[VERSIONS.index(version) + 1 :]


def prepare(version: str, directory: Path, changes: list[releases.Change]) -> Path:
    """Extract a release's public tests, with the working tree's package, and return their Python directory."""
    releases.extract(releases.COMMIT_OF[version], directory, "python", "docs", "README.md")
    (directory / "compat").symlink_to(REPOSITORY / "compat")  # Some tests import the list of releases.
    shutil.rmtree(directory / "python/src")
    (directory / "python/src").symlink_to(REPOSITORY / "python/src")
    for change in changes:
        (directory / change.file).write_text(change.apply((directory / change.file).read_text()))
    for change in (change for later in later_versions(version) for change in CHANGES[later]):
        path = directory / change.file
        if path.exists() and change.matches(path.read_text()):
            path.write_text(change.apply(path.read_text()))
    in_helpers: set[str] = set()
    for path in sorted((directory / "python/tests").glob("*.py"), key=lambda path: path.name.startswith("test_")):
        text, removed = releases.without_private_names(path.read_text(), in_helpers)
        path.write_text(text)
        if not path.name.startswith("test_"):
            in_helpers.update(removed)
    return directory / "python"


def run_pytest(directory: Path, target: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "pytest", "-q", "--tb=short", *(f"--deselect={test}" for test in OMITTED_TESTS)]
    command.append(target)
    return subprocess.run(command, cwd=directory, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


@pytest.fixture(scope="module")
def prepared(tmp_path_factory, pytestconfig):
    """The Python directory of each release."""
    versions = selected_versions(pytestconfig)
    return {version: prepare(version, tmp_path_factory.mktemp("release"), CHANGES[version]) for version in versions}


@functools.cache
def shortened_files(*versions: str) -> list[Path]:
    """Return the files that lost lines between two releases, or between one release and the working tree."""
    commits = (releases.COMMIT_OF[version] for version in versions)
    command = "git", "diff", "--numstat", "--no-renames", *commits, "--", "python/tests", "python/examples", "docs"
    rows = (line.split("\t") for line in run(*command, cwd=REPOSITORY).splitlines())
    return [Path(path) for _, removed, path in rows if removed.isdigit() and int(removed)]


def is_covered(text: str, successor: Path, shortened: list[Path]) -> bool:
    """Report whether a file's successor has its public tests, and no helper, example or page in it lost lines."""
    if not (successor.exists() and releases.is_contained(text, successor.read_text())):
        return False
    for path in (path for path in shortened if path.name != successor.name):
        mention = path.name if path.suffix == ".md" else path.stem
        if path.name == "conftest.py" or re.search(rf"\b{re.escape(mention)}\b", text):
            return False
    return True


def test_released_tests_pass(version, name, prepared, request):
    text = (prepared[version] / "tests" / name).read_text()
    successors = [(prepared[later], shortened_files(version, later)) for later in later_versions(version)]
    successors.append((REPOSITORY / "python", shortened_files(version)))
    covered = any(is_covered(text, directory / "tests" / name, shortened) for directory, shortened in successors)
    if covered and not request.config.getoption("--released-all"):
        pytest.skip("a later release or the working tree has the same tests; --released-all runs them")
    done = run_pytest(prepared[version], f"tests/{name}")
    assert done.returncode in (0, NO_TESTS), done.stdout
    if done.returncode == NO_TESTS:
        pytest.skip("all of its tests use private names")


def test_changed_expectations_are_not_stale(version, tmp_path_factory):
    for change in CHANGES[version]:
        assert change.test, f"{change.position}: name the test, as in {change.file}::test_name"
        others = [other for other in CHANGES[version] if other is not change]
        directory = prepare(version, tmp_path_factory.mktemp("stale"), others)
        done = run_pytest(directory, f"{change.file.removeprefix('python/')}::{change.test}")
        assert done.returncode == pytest.ExitCode.TESTS_FAILED, f"{change.position} is stale:\n{done.stdout}"


def test_only_the_users_of_private_names_are_removed():
    source = """import os
from mwqueue._codec import encode
def fixture(): return encode(1)
@decorated
def test_indirect(fixture): pass
def test_attribute(client): client._backend
def test_text(monkeypatch): monkeypatch.setattr("mwqueue._futures._X", 1)
def test_helper(): tasks.peek()
@mark.usefixtures("fixture")
def test_used(): pass
def test_public(): os._exit(mw.__version__)
"""
    text, removed = releases.without_private_names(source, in_helpers={"peek"})
    assert removed == ["encode", "fixture", "test_attribute", "test_helper", "test_indirect", "test_text", "test_used"]
    assert text == "import os" + "\n" * 10 + "def test_public(): os._exit(mw.__version__)\n"


@pytest.mark.parametrize(
    ("current", "expected"),
    [
        ("from a import c, b\nimport os\ndef test_new(): pass\ndef test_old(): assert b", True),
        ("from a import b\ndef test_old(): assert not b", False),
        ("from other import b\ndef test_old(): assert b", False),
        ("from a import b\ndef test_old(): assert b\nb = True", False),
        ("from a import b\ndef test_old(): assert b\npytestmark = skip", False),
        ("from a import b\ndef test_old(): assert b\n@fixture(autouse=True)\ndef patch(): pass", False),
    ],
)
def test_only_harmless_additions_spare_a_rerun(current, expected):
    assert releases.is_contained("from a import b\ndef test_old(): assert b", current) == expected
