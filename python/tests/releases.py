"""Access to mw's releases in the Git history, and to the expectations of their tests that changed on purpose."""

import ast
import re
from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path

from support import REPOSITORY, run

_RELEASES = re.findall(r"^(\w+) # (\S+)", (REPOSITORY / "internal/testing/upgrade/releases.txt").read_text(), re.MULTILINE)
COMMIT_OF: dict[str, str] = {version: commit for commit, version in _RELEASES}
COMMITS: list[str] = list(COMMIT_OF.values())
CHANGES_FILE = "internal/testing/upgrade/changed_expectations.txt"


def with_recording(name: str, commits: list[str]) -> list[str]:
    """Return the given releases, except those for which internal/testing/upgrade/unchanged_formats.txt lists the named recording."""
    unchanged = (REPOSITORY / "internal/testing/upgrade/unchanged_formats.txt").read_text().splitlines()
    return [commit for commit in commits if f"{commit} {name}" not in unchanged]


def extract(commit: str, directory: Path, *paths: str) -> Path:
    """Write some paths of a commit into a directory, and return the directory."""
    run("git", "archive", "--output", directory / "source.tar", commit, *paths, cwd=REPOSITORY)
    run("tar", "xf", "source.tar", cwd=directory)
    return directory


@dataclass
class Change:
    """An entry of CHANGES_FILE. TestLongReleasedScripts checks that file's syntax."""

    position: str
    file: str
    test: str
    old: list[str] = field(default_factory=list)
    new: list[str] = field(default_factory=list)

    def matches(self, text: str) -> bool:
        return text.count(_block(self.old)) == 1

    def apply(self, text: str) -> str:
        assert self.matches(text), f"{self.position}: the old lines must occur once in {self.file}"
        return text.replace(_block(self.old), _block(self.new))


def _block(lines: list[str]) -> str:
    return "\n" + "\n".join(lines) + "\n"


def python_changes() -> dict[str, list[Change]]:
    """Return the entries for Python files by the version of their section, oldest first."""
    sections: dict[str, list[Change]] = {}
    changes: list[Change] = []
    for number, line in enumerate((REPOSITORY / CHANGES_FILE).read_text().splitlines(), 1):
        if section := re.fullmatch(r"\[(\S+)\]", line):
            changes = sections[section[1]] = []
        if header := re.match(r"(?:reworded|corrected) ([^\s:]+)(?:::(\w+))?: ", line):
            changes.append(Change(f"{CHANGES_FILE}:{number}", header[1], header[2] or ""))
        if line.startswith(("-", " ")):
            changes[-1].old.append(line[1:])
        if line.startswith(("+", " ")):
            changes[-1].new.append(line[1:])
    return {version: [each for each in found if each.file.endswith(".py")] for version, found in sections.items()}


_PRIVATE_PATH = re.compile(r"\bmwqueue(\.\w+)*(\.| import )_[a-z]")


def without_private_names(text: str, in_helpers: Collection[str] = ()) -> tuple[str, list[str]]:
    """Blank out the top-level statements that depend on mwqueue's private names. Also return what they defined.

    `in_helpers` has the names that were removed from other modules.
    """
    lines, statements = text.split("\n"), ast.parse(text).body
    removed: set[str] = set()
    while private := [each for each in statements if _is_private(each, removed, in_helpers)]:
        for statement in private:
            statements.remove(statement)
            removed |= _defined_names(statement)
            first = min(node.lineno for node in (statement, *getattr(statement, "decorator_list", ())))
            lines[first - 1 : statement.end_lineno] = [""] * ((statement.end_lineno or first) - first + 1)
    return "\n".join(lines), sorted(removed)


def is_contained(released: str, current: str) -> bool:
    """Report whether a module has all statements of its released version, and no addition that affects them."""
    old, new = _statements(released), _statements(current)
    reserved = {"pytestmark"}.union(*old.values())
    added = new.keys() - old.keys()
    return old.keys() <= new.keys() and not any("autouse" in text or new[text] & reserved for text in added)


def _statements(source: str) -> dict[str, set[str]]:
    """Map the text of each top-level statement to the names that it defines. Each imported name is a statement."""
    statements: list[ast.stmt] = []
    for statement in ast.parse(source).body:
        if isinstance(statement, ast.ImportFrom):
            statements += [ast.ImportFrom(statement.module, [name], statement.level) for name in statement.names]
        else:
            statements.append(statement)
    return {ast.unparse(statement): _defined_names(statement) for statement in statements}


def _is_private(statement: ast.stmt, private_names: set[str], in_helpers: Collection[str]) -> bool:
    if _PRIVATE_PATH.search(ast.unparse(statement)):
        return True
    for node in ast.walk(statement):
        match node:
            case ast.Name(id=name) | ast.arg(arg=name) if name in private_names:
                return True
            case ast.Attribute(attr=name) | ast.alias(name=name) if name in in_helpers:
                return True
            case ast.Call(func=ast.Attribute(attr="usefixtures"), args=fixtures):
                if private_names.union(in_helpers).intersection(map(ast.literal_eval, fixtures)):
                    return True
            case ast.Attribute(value=ast.Name(id="os" | "self")):
                pass
            case ast.Attribute(attr=name) if re.match("_[a-zA-Z]", name):
                return True
    return False


def _defined_names(statement: ast.stmt) -> set[str]:
    match statement:
        case ast.Import(names=names) | ast.ImportFrom(names=names):
            return {each.asname or each.name for each in names}
        case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.ClassDef(name=name):
            return {name}
    names = [node for node in ast.walk(statement) if isinstance(node, ast.Name)]
    return {node.id for node in names if isinstance(node.ctx, ast.Store)}
