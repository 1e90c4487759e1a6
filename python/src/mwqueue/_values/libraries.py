"""The values of pydantic, SQLModel, numpy, pandas, freezegun and Django. Only decoding imports a library."""

from __future__ import annotations

import copy
import functools
import importlib
import re
import sys
from datetime import date, datetime, timedelta, timezone
from typing import Any
from zoneinfo import ZoneInfo

_NUMPY_TYPES = re.compile(r"[?bhilqBHILQefdFDSU]|[<>][mM]8(\[\w+\])?")
_ABSENT = object()


def _loaded(module: str, name: str) -> Any:
    """Return a library's class. If the library is not imported, return an empty tuple, which has no instances."""
    return getattr(sys.modules.get(module), name, ())


def is_lazy_text(value: object) -> bool:
    """Report whether a value is a lazy string of Django, such as the result of `gettext_lazy`."""
    return issubclass(type(value), _loaded("django.utils.functional", "Promise")) and hasattr(value, "casefold")


def is_model(cls: type) -> bool:
    """Report whether a class is a model of pydantic 2."""
    return hasattr(cls, "model_construct") and hasattr(cls, "model_validate_json")


def _is_table(cls: Any) -> bool:
    return bool(cls.model_config.get("table")) and issubclass(cls, _loaded("sqlmodel", "SQLModel"))


def model_state(model: Any) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return a model's fields, and the rest of its state, which plain JSON omits."""
    cls = type(model)
    if _is_table(cls):
        try:  # A commit expires the columns, and reading one loads it.
            fields = {name: getattr(model, name) for name in cls.model_fields}
        except sys.modules["sqlalchemy.exc"].SQLAlchemyError as error:
            raise TypeError(f"cannot read the columns of {cls.__qualname__}; refresh it, or pass its ID") from error
    else:
        fields = {name: item for name, item in vars(model).items() if name in cls.model_fields}
    private = {
        name: item for name in cls.__private_attributes__ if (item := getattr(model, name, _ABSENT)) is not _ABSENT
    }
    rest = {"unset": sorted(fields.keys() - model.model_fields_set), "private": private}
    return fields | (model.model_extra or {}), {name: item for name, item in rest.items() if item}


def loaded_relationships(model: Any) -> list[str]:
    """Return the names of an SQLModel object's relationships that hold other objects."""
    if not _is_table(type(model)):
        return []
    relationships = sys.modules["sqlalchemy"].inspect(type(model)).relationships
    return [each.key for each in relationships if vars(model).get(each.key)]


def model_from_state(cls: Any, fields: dict[str, Any], rest: dict[str, Any]) -> Any:
    """Invert `model_state` without running validators or `model_post_init`."""
    known = cls.model_fields
    if _is_table(cls):
        model = cls(**fields)  # Only the constructor connects an object to SQLAlchemy. It does not validate.
    else:
        model = _empty_model(cls)
        for name, field in known.items():
            vars(model)[name] = fields[name] if name in fields else _default(field, vars(model))
    if model.model_extra is not None:
        model.model_extra.update({name: item for name, item in fields.items() if name not in known})
    model.model_fields_set.clear()
    model.model_fields_set.update(fields.keys() - rest.get("unset", ()))
    private = rest.get("private", {})
    for name, attribute in cls.__private_attributes__.items():
        if name in private:
            setattr(model, name, private[name])
        elif attribute.default_factory or attribute.default is not _loaded("pydantic_core", "PydanticUndefined"):
            setattr(model, name, _default(attribute, vars(model)))
    return model


def _default(field: Any, earlier_fields: dict[str, Any]) -> Any:
    if field.default_factory is None:
        return copy.deepcopy(field.default)
    if getattr(field, "default_factory_takes_validated_data", False):
        return field.default_factory(earlier_fields)
    return field.default_factory()


def _empty_model(cls: Any) -> Any:
    """Return a model without fields. `cls.model_construct` would call the application's `model_post_init`.

    The pickle protocol transfers the state of an empty model of another class, so the state's format does not matter.
    """
    template = _empty_class(cls.model_config.get("extra") == "allow", bool(cls.__private_attributes__))
    model = cls.__new__(cls)
    model.__setstate__(template.model_construct().__getstate__())
    return model


@functools.cache
def _empty_class(allows_extra: bool, has_private_attributes: bool) -> Any:
    pydantic = sys.modules["pydantic"]
    namespace = {"__module__": __name__, "model_config": {"extra": "allow" if allows_extra else "ignore"}}
    if has_private_attributes:
        namespace["_unused"] = pydantic.PrivateAttr()
    return type("Empty", (pydantic.BaseModel,), namespace)


def is_numpy_scalar(value: object) -> bool:
    """Report whether a value is a numpy scalar."""
    return type(value).__module__ == "numpy" and isinstance(value, _loaded("numpy", "generic"))


def numpy_state(value: Any) -> tuple[str, Any] | None:
    """Return a numpy scalar's type code and its built-in value, or None if the type is not supported."""
    kind = value.dtype.kind
    code = value.dtype.str if kind in "mM" else value.dtype.char
    if not _NUMPY_TYPES.fullmatch(code):
        return None
    item = value.astype("int64").item() if kind in "mM" else value.item()
    if kind in "SU":  # item drops trailing zero bytes.
        item = item.ljust(len(value), b"\0" if kind == "S" else "\0")
    return code, item


def numpy_from_state(code: str, item: Any) -> Any:
    """Invert `numpy_state`."""
    if not _NUMPY_TYPES.fullmatch(code):
        raise ValueError(f"unknown numpy type {code!r:.80}; upgrade mwqueue")
    numpy = importlib.import_module("numpy")
    return numpy.dtype(code).type(item) if len(code) == 1 else numpy.int64(item).view(code)


def unpatched(cls: type) -> type:
    """Return the real `date` or `datetime` for a class that replaces it in a test, and any other class unchanged.

    freezegun rebinds these names in every module, including this one, and its values outlive the frozen block.
    """
    if cls is date or cls is datetime or cls.__module__ == "freezegun.api":
        return next((base for base in cls.__mro__ if base.__module__ == "datetime"), cls)
    return cls


def is_pandas_time(cls: type) -> bool:
    """Report whether a class is `Timestamp`, `Timedelta` or the class of `NaT`."""
    return cls.__module__.partition(".")[0] == "pandas" and issubclass(cls, datetime | timedelta)


def pandas_state(value: Any) -> tuple[Any, list[Any]]:
    """Return the plain JSON of a pandas scalar, and the details that restore it exactly."""
    if value is sys.modules["pandas"].NaT:
        return "NaT", ["NaT"]
    count = int(value.to_numpy().view("int64"))
    if isinstance(value, sys.modules["pandas"].Timedelta):
        return value.total_seconds(), ["Timedelta", count, value.unit]
    offset = None if value.tzinfo is None else value.utcoffset().total_seconds()
    zone = getattr(value.tzinfo, "key", None) or getattr(value.tzinfo, "zone", None)  # of zoneinfo, or of pytz
    return value.isoformat(), ["Timestamp", count, value.unit, zone or offset]


def pandas_from_state(kind: str, count: int = 0, unit: str = "", zone: str | float | None = None) -> Any:
    """Invert `pandas_state`."""
    pandas = importlib.import_module("pandas")
    if kind == "NaT":
        return pandas.NaT
    if kind == "Timedelta":
        return pandas.Timedelta(numpy_from_state(f"<m8[{unit}]", count))
    moment = pandas.Timestamp(numpy_from_state(f"<M8[{unit}]", count))
    if zone is None:
        return moment
    return moment.tz_localize("UTC").tz_convert(
        ZoneInfo(zone) if isinstance(zone, str) else timezone(timedelta(seconds=zone))
    )
