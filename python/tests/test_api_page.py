"""Generates the manual's page of the Python API from the signatures, the docstrings and the worker's flags.

It parses the source, because an import would need Django, Sentry and OpenTelemetry, and would lose the docstrings of
attributes.
"""

import argparse
import ast
import itertools
from collections.abc import Iterator
from pathlib import Path

import pytest
from support import REPOSITORY

from mwqueue.__main__ import _parser

PAGE = REPOSITORY / "docs/reference/python-api.md"
REGENERATE = "make test-python FLAGS='-k api_page --update'"
HEAD = """# Python API

<!-- Generated from the docstrings by python/tests/test_api_page.py. DO NOT EDIT. -->

This page lists the public names of the package `mwqueue`, and the [worker's flags](#worker-flags).
The [Python guide](../guides/python.md) introduces them, and [Task options](task-options.md) describes the fields of
`Options`.
"""
FLAGS_HEAD = """
## Worker flags

`python -m mwqueue worker [FLAG...] MODULE...` starts a [worker](../guides/python.md#the-worker).

| Flag | Meaning |
|---|---|
"""
MODULES = ["", ".django", ".outbox", ".integrations.sentry", ".integrations.opentelemetry", ".testing"]

# Programs create instances of these classes. The constructors of the other classes are internal.
CONSTRUCTED = {"Client", "DevCluster", "Executor", "MwIntegration", "Retry", "Snooze", "Workflow"}

Function = ast.FunctionDef | ast.AsyncFunctionDef
Scope = dict[str, ast.stmt]


def test_api_page(request: pytest.FixtureRequest) -> None:
    text = HEAD + "".join(module_section("mwqueue" + module) for module in MODULES) + flags_section()
    if request.config.getoption("--update"):
        PAGE.write_text(text)
    assert PAGE.read_text() == text, f"{PAGE.name} is stale; run: {REGENERATE}"


def flags_section() -> str:
    """List the worker's flags from its parser, because the layout of --help depends on Python's version."""
    (commands,) = (action for action in _parser()._actions if isinstance(action, argparse._SubParsersAction))
    worker: argparse.ArgumentParser = commands.choices["worker"]
    return FLAGS_HEAD + "".join(flag_row(action) for action in worker._actions if action.option_strings)


def flag_row(flag: argparse.Action) -> str:
    usage = ", ".join(flag.option_strings)
    assert flag.help, f"{usage} needs a help text"
    if flag.choices:
        usage += " {" + ",".join(flag.choices) + "}"
    elif flag.nargs != 0:
        usage += f" {flag.metavar or flag.dest.upper()}"
    return f"| `{usage}` | {flag.help} |\n"


def module_section(module: str) -> str:
    path = source_file(REPOSITORY / "python/src", module)
    scope = definitions(ast.parse(path.read_text()).body)
    exports = scope["__all__"]
    assert isinstance(exports, ast.Assign)
    public = {name: resolve(path, name) for name in sorted(ast.literal_eval(exports.value))}
    text = f"\n## {module}\n"
    for name, description in functions(public):
        text += f"\n### Function {name}\n\n{description}\n"
    for node in public.values():
        if isinstance(node, ast.ClassDef):
            text += f"\n### Class {node.name}\n\n{class_section(node, scope)}\n"
    return text


def source_file(directory: Path, module: str) -> Path:
    path = directory.joinpath(*module.split("."))
    return path / "__init__.py" if path.is_dir() else path.with_suffix(".py")


def definitions(body: list[ast.stmt]) -> Scope:
    """Return the statement that defines each name. An implementation replaces its overloads, but a setter does not."""
    scope: Scope = {}
    for node in body:
        match node:
            case ast.FunctionDef(decorator_list=[ast.Attribute(attr="setter")]):
                pass
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.ClassDef(name=name):
                scope[name] = node
            case ast.Assign(targets=[ast.Name(id=name)]):
                scope[name] = node
            case ast.ImportFrom(names=aliases):
                scope |= {alias.asname or alias.name: node for alias in aliases}
    return scope


def resolve(path: Path, name: str) -> ast.stmt:
    """Follow a name through the package's imports to its definition."""
    node = definitions(ast.parse(path.read_text()).body)[name]
    if isinstance(node, ast.ImportFrom):
        return resolve(source_file(path.parents[node.level - 1], node.module or ""), name)
    return node


def functions(scope: Scope) -> Iterator[tuple[str, str]]:
    """Yield the name and description of each public function. A description includes the function's asyncio form."""
    for name, node in scope.items():
        is_asyncio_form = name.startswith("a") and name[1:] in scope
        if name.startswith("_") or is_asyncio_form or not isinstance(node, Function):
            continue
        text = f"`{signature(name, node)}`\n\n{docstring(node)}"
        if form := scope.get("a" + name):
            remark = docstring(form) if isinstance(form, Function) else ""
            remark = remark.removeprefix(f"Like `{name}`, for asyncio.").strip()
            text += f"\n\nThe asyncio form is `a{name}`. {remark}".rstrip()
        yield name, text


def class_section(node: ast.ClassDef, module: Scope) -> str:
    bases = [ast.unparse(base) for base in node.bases]
    scope: Scope = {}
    for base in map(module.get, bases):
        if isinstance(base, ast.ClassDef) and base.name.startswith("_"):
            scope |= definitions(base.body)
    scope |= definitions(node.body)

    parts = [docstring(node)]
    constructor = scope.get("__init__")
    if node.name in CONSTRUCTED:
        assert isinstance(constructor, Function)
        parts.insert(0, f"`{signature(node.name, constructor).removesuffix(' -> None')}`")
    if shown := [f"`{base}`" for base in bases if not base.startswith(("_", "Generic"))]:
        parts.append(f"Inherits from {', '.join(shown)}.")
    statements = node.body + (constructor.body if isinstance(constructor, Function) else [])
    if fields := "\n".join(dict(attributes(statements)).values()):
        parts.append(fields)
    parts += [f"#### {node.name}.{name}\n\n{description}" for name, description in functions(scope)]
    return "\n\n".join(parts)


def attributes(body: list[ast.stmt]) -> Iterator[tuple[str, str]]:
    """Yield the name and list item of each public attribute. A string after an attribute is its docstring."""
    for node, following in itertools.pairwise([*body, ast.Pass()]):
        match node:
            case ast.AnnAssign(target=ast.Name(id=name) | ast.Attribute(attr=name), annotation=annotation):
                item = f"- `{name}: {ast.unparse(annotation)}`"
            case ast.Assign(targets=[ast.Attribute(value=ast.Name(id="self"), attr=name)]):
                item = f"- `{name}`"
            case _:
                continue
        match following:
            case ast.Expr(value=ast.Constant(value=str(text))):
                item += ": " + " ".join(text.split())
        if not name.startswith("_"):
            yield name, item


def signature(name: str, node: Function) -> str:
    result = ast.unparse(node.returns) if node.returns else "None"
    decorators = [ast.unparse(decorator) for decorator in node.decorator_list]
    if "property" in decorators:
        return f"{name}: {result}"
    if "contextlib.contextmanager" in decorators:
        result = result.replace("Iterator", "ContextManager", 1)
    parameters = ast.unparse(node.args).replace("=", " = ")
    if parameters.startswith("self"):
        parameters = parameters.partition(", ")[2].removeprefix("/, ")
    return f"{name}({parameters}) -> {result}"


def docstring(node: Function | ast.ClassDef) -> str:
    text = ast.get_docstring(node)
    assert text, f"{node.name} is public, so it needs a docstring"
    return text
