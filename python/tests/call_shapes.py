"""Tasks in every combination of signature and decorator, and the classes of their arguments."""

import enum
import functools
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from decimal import Decimal
from pathlib import Path, PureWindowsPath
from typing import Any, Generic, NamedTuple, TypeVar
from zoneinfo import ZoneInfo

import pydantic

import mwqueue as mw

T = TypeVar("T")
PARIS = ZoneInfo("Europe/Paris")


@dataclass
class Charge:
    cents: int


@dataclass(frozen=True)
class Refund:
    cents: int


@dataclass
class Price(Charge):
    tax: int = field(init=False)

    def __post_init__(self):
        self.tax, self.cents = self.cents, self.cents * 100


@dataclass
class Box(Generic[T]):
    value: T


class Single(NamedTuple):
    value: Any


class Order(pydantic.BaseModel):
    item: Any = pydantic.Field(alias="Item")
    shop: pydantic.HttpUrl = pydantic.HttpUrl("https://example.com")
    _note: tuple = (1,)


class Wrapped:
    def __init__(self, value):
        self.value = value


class Markup(str):
    pass


Color = enum.StrEnum("Color", "RED")
Mode = enum.IntFlag("Mode", "READ WRITE")
CONSTANTS = [Color.RED, Mode.READ | Mode.WRITE, Markup("a"), Path("/a"), PureWindowsPath("c:/"), range(3), "2026-01-02"]

mw.register_type(Wrapped, encode=lambda wrapped: wrapped.value, decode=Wrapped)
for cls in Charge, Refund, Price, Box, Single, Order, Markup:
    mw.register_type(cls)


def recording(function):
    return functools.wraps(function)(lambda *args, **kwargs: (args, kwargs, function(*args, **kwargs)))


def adding_keyword(function):
    return functools.wraps(function)(lambda *args, **kwargs: function(*args, b="added", **kwargs))


def adding_first(function):
    return functools.wraps(function)(lambda *args, **kwargs: function("added", *args, **kwargs))


def consuming(function):
    return functools.wraps(function)(lambda *args, value=None, **kwargs: (value, function(*args, **kwargs)))


def hiding(function):
    return lambda *args, **kwargs: (args, kwargs, function(*args, **kwargs))


def echo_as(hint):
    def echo(value: hint) -> hint:
        return value

    return echo


def annotated(a: date, b: Charge | Refund = None, *args: bytes, **kwargs: set[int]) -> list[Decimal]:
    return [a, b, args, kwargs]


FUNCTIONS = [
    annotated,
    lambda: None,
    lambda a: a,
    lambda a, b=2, *, c=3: (a, b, c),
    lambda a=1, /, b=2, **kwargs: (a, b, kwargs),
    lambda a, *args, c=3, **kwargs: (a, args, c, kwargs),
    lambda *args, **kwargs: (args, kwargs),
]
DECORATORS = [lambda function: function, recording, adding_keyword, adding_first, consuming, hiding]
HINTS = [
    Any,
    str,
    bytes | str,
    Charge | Refund,
    Price,
    Box[Decimal],
    Order,
    Wrapped,
    datetime,
    timedelta,
    set,
    dict[int, date],
]

TASKS = [mw.task(handler=f"shape-{i}-{j}")(d(f)) for i, f in enumerate(FUNCTIONS) for j, d in enumerate(DECORATORS)]
ECHOES = [mw.task(handler=f"echo-{i}")(echo_as(hint)) for i, hint in enumerate(HINTS)]
