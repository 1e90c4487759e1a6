"""Values of pydantic, SQLModel, pandas and Django, and two versions of a class. It needs the newest environment."""

import dataclasses
import datetime
import itertools
import os
import sys
from typing import Annotated, Any

import numpy
import pandas
import pydantic
import pytest
import releases
import sqlmodel
from django.utils.functional import lazy
from hypothesis import given, settings
from hypothesis import strategies as st
from support import REPOSITORY, run
from test_calls_property import SETTINGS, VALUES, ZONES, describe

import mwqueue as mw

numbers = itertools.count()
constructed = []


def echo_as(hint):
    def echo(value: hint) -> hint:
        return value

    return mw.task(handler=f"library-{next(numbers)}")(echo)


def across(sender, receiver, value):
    """Submit a call with one version of a task, and run it with another version."""
    request = {**sender.prepare(value)._request, "handler": receiver.handler}
    return mw.default_client()._submit(request, sender._decoder).result()


class Invoice(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(alias_generator=str.upper, extra="allow")

    cents: Annotated[int, pydantic.AfterValidator(lambda euros: euros * 100)]
    lines: list[str] = pydantic.Field([], validation_alias="Lines")
    cls: Any = None
    _uses: int = 0

    def model_post_init(self, context):
        self.lines.append("total")
        self._uses += 1


class Swapped(pydantic.BaseModel, frozen=True):
    a: int = pydantic.Field(alias="b")
    b: int = pydantic.Field(alias="a")


Days = pydantic.RootModel[list[datetime.date]]
MODELS = st.one_of(
    st.builds(Invoice, CENTS=st.integers(), CLS=VALUES, other=VALUES),
    st.builds(lambda a, b: Swapped(a=a, b=b), st.integers(), st.integers()),
    st.lists(st.dates()).map(Days),
)


def test_models_with_validators_and_aliases(mw_inline):
    echoes = {cls: echo_as(cls) for cls in (Invoice, Swapped, Days)}

    @settings(SETTINGS, max_examples=60)
    @given(MODELS)
    def models(model):
        assert describe(echoes[type(model)].submit(model).result()) == describe(model)

    models()


def test_pandas_and_numpy_scalars(mw_inline):
    units = st.sampled_from(["s", "ms", "us", "ns"])
    counts = st.integers(0, 2**32)
    stamps = st.builds(lambda n, unit, tz: pandas.Timestamp(n, unit=unit, tz=tz), counts, units, ZONES)
    spans = st.builds(pandas.Timedelta, st.integers(-(2**32), 2**32), units)
    echo = echo_as(pandas.Timestamp | pandas.Timedelta)

    @settings(SETTINGS, max_examples=150)
    @given(stamps | spans | stamps.map(pandas.Timestamp.to_numpy) | counts.map(numpy.uint64))
    def scalars(value):
        result = echo.submit(value).result()
        assert (type(result), result, str(result)) == (type(value), value, str(value))
        assert getattr(result, "tzinfo", None) == getattr(value, "tzinfo", None)

    scalars()
    assert echo.submit(pandas.NaT).result() is pandas.NaT


def test_timestamp_from_plain_json_keeps_its_offset(mw_inline):
    text = "2026-03-02T09:30:00.000000001-05:00"
    assert mw_inline.call(echo_as(pandas.Timestamp).handler, text).result() == text


def model_with(**fields):
    return pydantic.create_model("Order", id=(int, ...), **{name: (Any, each) for name, each in fields.items()})


def dataclass_with(**fields):
    return dataclasses.make_dataclass("Order", [("id", int), *((name, Any, each) for name, each in fields.items())])


@pytest.mark.parametrize("class_with", [model_with, dataclass_with])
def test_optional_field_is_added_in_either_order(mw_inline, class_with):
    @settings(SETTINGS, max_examples=20)
    @given(st.integers(), st.none() | st.booleans() | st.integers() | st.text() | st.dates())
    def versions(number, default):
        old, new = class_with(), class_with(note=default)
        before, after = echo_as(old), echo_as(new)
        assert across(before, after, old(id=number)) == old(id=number)
        assert across(after, before, new(id=number)) == new(id=number)
        with pytest.raises(mw.TaskFailed, match=r"IncompatibleCall.*has no field 'note'"):
            across(after, before, new(id=number, note=["matters"]))

    versions()


@pytest.mark.parametrize("class_with", [model_with, dataclass_with])
def test_optional_field_is_added_to_calls_with_a_key_and_to_children(mw_inline, class_with):
    old, new = class_with(), class_with(note="")
    before, after = echo_as(old), echo_as(new)
    assert across(before.options(key="old"), after, old(id=1)) == old(id=1)
    assert across(after.options(key="new"), before, new(id=1, note="")) == new(id=1)

    @mw.task(handler=f"library-{next(numbers)}")
    def parent():
        return across(after, before, new(id=2, note="")).id

    assert parent.submit().result() == 2


def test_annotations_convert_no_value(mw_inline):
    echoes = [echo_as(hint) for hint in (Any, datetime.date, list[int], dict[int, str], set[int], Counted, Swapped)]

    @settings(SETTINGS, max_examples=40)
    @given(VALUES | st.sampled_from(["2026-01-02", [1], {"1": "a"}, {"value": 1}]), st.sampled_from(echoes))
    def values(value, echo):
        assert describe(echo.submit(value).result()) == describe(value)

    values()


def test_field_that_only_looks_like_its_default_is_not_dropped(mw_inline):
    @dataclasses.dataclass(frozen=True)
    class Secret:
        text: str = dataclasses.field(repr=False)

    old, new = model_with(), model_with(note=Secret("default"))
    before, after = echo_as(old | Secret), echo_as(new | Secret)
    with pytest.raises(mw.TaskFailed, match="has no field 'note'"):
        across(after, before, new(id=1, note=Secret("matters")))


def test_stored_result_outlives_its_validity(mw_inline):
    today = datetime.date(2026, 1, 1)

    class Offer(pydantic.BaseModel):
        until: datetime.date

        @pydantic.model_validator(mode="after")
        def is_open(self):
            assert self.until > today
            return self

    offers = [Offer(until=datetime.date(2026, 1, 2))]
    echo = echo_as(list[Offer])
    untagged = mw_inline.call(echo.handler, offers)
    today = datetime.date.max
    assert echo.attach(untagged.id).result() == echo.submit(offers).result() == offers


@dataclasses.dataclass
class Counted:
    value: int

    def __post_init__(self):
        constructed.append(self)


class CountedModel(pydantic.BaseModel):
    value: Annotated[int, pydantic.AfterValidator(lambda value: constructed.append(value) or value)]

    def model_post_init(self, context):
        constructed.append(self)


@pytest.mark.parametrize("cls", [Counted, CountedModel])
def test_constructors_do_not_run_again(mw_inline, cls):
    value, echo = cls(value=1), echo_as(cls)
    constructed.clear()
    assert (echo.submit(value).result(), constructed) == (value, [])


class Team(sqlmodel.SQLModel, table=True):
    id: int | None = sqlmodel.Field(default=None, primary_key=True)


class Hero(sqlmodel.SQLModel, table=True):
    id: int | None = sqlmodel.Field(default=None, primary_key=True)
    born: datetime.date
    team_id: int | None = sqlmodel.Field(default=None, foreign_key="team.id")
    team: Team | None = sqlmodel.Relationship()


@mw.task
def hero_with_team() -> Hero:
    return Hero(born=datetime.date.min, team=Team())


def test_sqlmodel_objects(mw_inline):
    engine, echo = sqlmodel.create_engine("sqlite://"), echo_as(Hero)
    sqlmodel.SQLModel.metadata.create_all(engine)
    with sqlmodel.Session(engine) as session:
        session.add(hero := echo.submit(Hero(born=datetime.date.min)).result())
        session.commit()
        assert echo.submit(hero).result().model_dump() == {"id": 1, "born": datetime.date.min, "team_id": None}
        session.expire(hero)
    engine.dispose()
    with pytest.raises(TypeError, match="refresh it"):
        echo.submit(hero)
    with pytest.raises(TypeError, match="relationship 'team'"):
        echo.submit(Hero(born=datetime.date.min, team=Team()))
    with pytest.raises(mw.ResultError, match="relationship 'team'"):
        hero_with_team.submit().result()


def test_lazy_strings_become_text(mw_inline):
    text = lazy(lambda: "Hello", str)()
    assert describe(echo_as(Any).submit({text: [text]}).result()) == describe({"Hello": ["Hello"]})
    with pytest.raises(TypeError, match="cannot encode"):
        echo_as(Any).submit(lazy(list, list)())


PAYLOADS = """
import dataclasses, datetime, json, call_shapes as s
@dataclasses.dataclass
class Checked:
    count: int = 1
    def __post_init__(self): pass
def both(a: Checked, b: s.Order, c: s.Price, d: datetime.date): pass
task = s.mw.task(both).options(key="k")
for value in Checked(), "text":
    print(json.dumps(task.prepare(value, "", "", datetime.date.min)._request))
print(json.dumps(task.prepare(Checked(), s.Order(Item=(1,)), s.Price(1), "0001-01-01")._request))
"""


@pytest.mark.parametrize("commit", releases.COMMITS[-1:])
def test_keyed_payloads_equal_those_of_the_previous_release(commit, tmp_path):
    requests = []
    for root in releases.extract(commit, tmp_path, "python/src"), REPOSITORY:
        env = {**os.environ, "PYTHONPATH": f"{root}/python/src:{REPOSITORY}/python/tests", "MW_PYTHON_CALLS": "tagged"}
        requests.append(run(sys.executable, "-c", PAYLOADS, env=env).splitlines())
    assert requests[0] == requests[1]
