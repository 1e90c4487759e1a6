"""Access to mw's releases in the Git history."""

import re
from pathlib import Path

from support import REPOSITORY, run

COMMITS: list[str] = re.findall(r"(?m)^(\w+) #", (REPOSITORY / "internal/testing/upgrade/releases.txt").read_text())


def with_recording(name: str, commits: list[str]) -> list[str]:
    """Return the given releases, except those for which unchanged_formats.txt lists the named recording."""
    unchanged = (REPOSITORY / "internal/testing/upgrade/unchanged_formats.txt").read_text().splitlines()
    return [commit for commit in commits if f"{commit} {name}" not in unchanged]


def extract(commit: str, directory: Path, *paths: str) -> Path:
    """Write some paths of a commit into a directory, and return the directory."""
    run("git", "archive", "--output", directory / "source.tar", commit, *paths, cwd=REPOSITORY)
    run("tar", "xf", "source.tar", cwd=directory)
    return directory
