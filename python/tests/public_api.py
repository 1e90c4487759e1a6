"""Prints the package's public names and signatures, which a release records as python-api.txt."""

import inspect
import json

import mwqueue
import mwqueue.testing


def members(cls):
    """Return a class's public attributes, without those of the standard library, which vary by Python version."""
    own = [base for base in cls.__mro__ if base.__module__.startswith("mwqueue")]
    names = {name for base in own for name in (*vars(base), *getattr(base, "__annotations__", ()))}
    return [name for name in names if name[0] != "_" or name == "__init__"]


def interface():
    """Return the public names. A function has its parameters, each with its kind and default."""
    found = {name: getattr(module, name) for module in (mwqueue, mwqueue.testing) for name in module.__all__}
    for name, cls in list(found.items()):
        if isinstance(cls, type):
            found |= {f"{name}.{member}": getattr(cls, member, None) for member in members(cls)}
    return {
        name: [[p.name, p.kind.name, None if p.default is p.empty else repr(p.default)] for p in parameters]
        for name, value in found.items()
        for parameters in [inspect.signature(value).parameters.values() if inspect.isfunction(value) else ()]
    }


if __name__ == "__main__":
    for name, parameters in sorted(interface().items()):
        print(name, json.dumps(parameters))
