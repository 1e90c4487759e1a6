"""The private subpackages form layers. docs/internals/code-map.md describes them."""

import ast
import graphlib
import importlib.util
from pathlib import Path

import mwqueue

# A layer imports only from itself and from the layers before it. The public modules come last.
LAYERS = ["_base", "_values", "_context", "_remote", "_replay", "_running", "_api", "_inline", "_worker"]
ROOT = Path(mwqueue.__file__).parent
MODULES = {
    ".".join(path.relative_to(ROOT.parent).with_suffix("").parts).removesuffix(".__init__"): path
    for path in ROOT.rglob("*.py")
}


def imports_of(module):
    """Returns the package's modules that a module imports: also in functions, for type checkers, and by name."""
    path = MODULES[module]
    package = module if path.name == "__init__.py" else module.rpartition(".")[0]
    imported = set()
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            imported.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            source = importlib.util.resolve_name("." * node.level + (node.module or ""), package)
            names = (f"{source}.{alias.name}" for alias in node.names if alias.name != "__version__")
            imported.update(name if name in MODULES else source for name in names)
        elif isinstance(node, ast.Call) and ast.unparse(node.func).endswith("import_module"):
            imported.update(name for name in map(literal, node.args) if name.startswith("mwqueue."))
    return imported & MODULES.keys()


def literal(node):
    return node.value if isinstance(node, ast.Constant) else ""


def layer_of(module):
    name = module.removeprefix("mwqueue.").partition(".")[0]
    return LAYERS.index(name) if name in LAYERS else len(LAYERS)


def test_private_modules_are_in_layers():
    assert {path.stem for path in ROOT.glob("_[a-z]*")} == set(LAYERS)


def test_no_layer_imports_a_higher_layer():
    for module in MODULES:
        assert [other for other in imports_of(module) if layer_of(other) > layer_of(module)] == [], module


def test_modules_have_no_import_cycle():
    graphlib.TopologicalSorter({module: imports_of(module) - {module} for module in MODULES}).prepare()
