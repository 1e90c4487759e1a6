"""Values keep their types, and the results and keys that other modes of release 1.6 have stored stay valid."""

import dataclasses
import json
import os
import sys
from collections import UserDict, namedtuple
from datetime import date
from typing import Literal, TypedDict

import pytest
import releases
from support import REPOSITORY, run

import mwqueue as mw
from mwqueue._replay.journal_values import decode_step


@dataclasses.dataclass
class Amount:
    value: int


@dataclasses.dataclass
class Refund(Amount):
    pass


@dataclasses.dataclass
class Booking:
    day: date
    cents: int


class Summary(TypedDict):
    mode: Literal["full", "delta"]


@mw.task
def next_year(day: date) -> Amount:
    return {"value": day.year + 1}


@mw.task
def refund(amount: Amount) -> Amount:
    return Refund(amount.value)


@mw.task
def amounts():
    return [Amount(2)]


@mw.task
def type_name(value):
    return type(value).__name__


@mw.task
def bookings() -> list[Booking]:
    return [Booking(date.min, 5)]


@mw.task
def book(day, cents):
    return f"{day.year} {cents}"


@mw.task
def summarize() -> Summary | None:
    return {"mode": "full"}


def test_annotations_convert_nothing(mw_inline):
    assert type_name.submit(date.min).result() == "date"
    assert next_year.submit(date.min).result() == {"value": 2}
    with pytest.raises(mw.TaskFailed, match="'str' object has no attribute 'year'"):
        next_year.submit("2026-01-02").result()


@pytest.mark.parametrize("value", [Amount(1), UserDict(value=1)])
def test_undeclared_class_is_refused(mw_inline, value):
    for submit in type_name.submit, lambda each: type_name.map([each]), lambda each: mw.Workflow().add(type_name, each):
        with pytest.raises(TypeError, match="register_type"):
            submit(value)


def test_undeclared_result_fails_its_readers(mw_inline):
    with pytest.raises(mw.ResultError, match="Amount is not declared"):
        (handle := amounts.submit()).result()
    with pytest.raises(mw.ResultError, match="add it to the argument returns"):
        mw_inline.attach(handle.id).result()
    assert mw_inline.attach(handle.id, returns=list[Amount]).result() == [Amount(2)]
    flow = mw.Workflow()
    source = flow.add(amounts)
    readers = flow.add(type_name, source.output), flow.map(type_name, source.output)
    submitted = flow.submit()
    for reader in readers:
        with pytest.raises(mw.TaskFailed, match="Amount is not declared"):
            submitted[reader].result()


def test_object_never_gets_another_class(mw_inline):
    with pytest.raises(TypeError, match="Refund is not declared"):
        refund.submit(Refund(1))
    with pytest.raises(mw.ResultError, match="Refund is not declared"):
        refund.submit(Amount(1)).result()


def test_fan_out_unpacks_a_dataclass(mw_inline):
    flow = mw.Workflow()
    booked = flow.map(book, flow.add(bookings).output)
    assert flow.submit()[booked].result() == ["1 5"]


def test_json_values_have_no_tags(mw_inline):
    assert json.loads(mw_inline.attach_command(summarize.submit().id).result()) == {"mode": "full"}


def test_step_fails_instead_of_losing_a_subclass(mw_inline):
    @mw.task(durable=True)
    def query():
        mw.step("select", lambda: namedtuple("Row", "a")(1))

    with pytest.raises(mw.TaskFailed, match="Row would arrive as a plain tuple"):
        query.submit().result()


def test_stored_values_of_undeclared_classes_stay_readable():
    amount = b'{"$mwqueue":1,"value":{"value":2},"type":["class","shop.Amount",null]}'
    row = '{"$mwqueue":1,"value":[1],"type":["subclass","shop.Row",["tuple",[]],true]}'
    assert amounts._decoder("task-1", amount) == {"value": 2}
    assert amounts._decoder("task-1", row.encode()) == decode_step({"name": "select", "value": row}, object) == (1,)
    with pytest.raises(mw.ResultError, match="not declared"):
        refund._decoder("task-1", amount)


def test_removed_modes_are_refused(mw_inline, monkeypatch):
    monkeypatch.setenv("MW_PYTHON_CALLS", "tagged")
    assert type_name.submit(date.min).result() == "date"
    for mode in "exact", "plain":
        monkeypatch.setenv("MW_PYTHON_CALLS", mode)
        with pytest.raises(ValueError, match="unset the variable"):
            type_name.submit(1)


KEYED_CALLS = """
import dataclasses, datetime, sys, mwqueue as mw
queue, converts = sys.argv[1], sys.argv[2] in ("", "plain")
@dataclasses.dataclass
class Order:
    day: datetime.date
    note: str = ""
@dataclasses.dataclass
class Extra:
    count: int
if not mw.__version__.startswith("1.6") or not converts:
    mw.register_type(Extra)
@mw.task(queue=queue, hold=True)
def ship(order: Order, day: datetime.date | None = None, extra=None): pass
order = Order(datetime.date.min)
calls = [(order,), (order, datetime.date.min, (1, 2)), (order, "0001-01-01"), (order, None, Extra(1))]
for n, args in enumerate(calls):
    flow = mw.Workflow(key=f"{queue}-flow-{n}")
    flow.add(ship, *args)
    print(ship.options(key=f"{queue}-{n}").submit(*args).id, flow.submit().id)
print(ship.options(key=f"{queue}-map").map([order, order]).id)
if sys.argv[2] != "plain":
    print(ship.options(unique=f"{queue}-unique").submit(order).id)
"""


@pytest.mark.parametrize("mode", ["", "exact", "plain", "tagged"])
def test_repeated_submit_finds_the_task_of_any_mode(mw_dev, queue, tmp_path, mode):
    (tmp_path / "shop.py").write_text(KEYED_CALLS)

    def submit(root, setting):
        env = {**os.environ, **mw_dev.env, "PYTHONPATH": f"{root}/python/src", "MW_PYTHON_CALLS": setting}
        return run(sys.executable, "-Wignore", tmp_path / "shop.py", queue, mode, env=env)

    assert submit(releases.extract(releases.COMMITS[-1], tmp_path, "python/src"), mode) == submit(REPOSITORY, "")


def test_key_still_tells_types_apart(mw_client, queue):
    once = type_name.options(key=queue, queue=queue, hold=True)
    once.submit([1])
    with pytest.raises(mw.KeyUsed):
        once.submit((1,))
