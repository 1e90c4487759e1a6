"""The conversions that programs for mwqueue 1.1 rely on, in each mode."""

import dataclasses
from collections import UserDict
from datetime import date

import pytest

import mwqueue as mw


@dataclasses.dataclass
class Amount:
    value: int


@dataclasses.dataclass
class Refund(Amount):
    pass


@mw.task
def next_year(day: date) -> Amount:
    return {"value": day.year + 1}


@mw.task
def double(amount):
    return Amount(amount["value"] * 2)


@mw.task
def refund(amount: Amount) -> Amount:
    return Refund(amount.value)


@mw.task
def amounts():
    return [Amount(2)]


@mw.task
def type_name(value):
    return type(value).__name__


def test_json_form_is_converted_to_its_annotation(mw_inline):
    with pytest.warns(RuntimeWarning, match="is converted to") as caught:
        assert next_year.submit("2026-01-02").result() == Amount(2027)
    # The garbage collector can add a warning about an object of an earlier test.
    assert [each.filename for each in caught if "is converted to" in str(each.message)] == [__file__] * 2


@pytest.mark.parametrize("amount", [Amount(1), UserDict(value=1)])
def test_undeclared_class_arrives_in_its_json_form(mw_inline, amount):
    with pytest.warns(RuntimeWarning, match="JSON form.*register_type"):
        assert double.submit(amount).result() == {"value": 2}
        assert double.map([amount]).result() == [{"value": 2}]


def test_workflow_steps_are_converted(mw_inline):
    with pytest.warns(RuntimeWarning):
        flow = mw.Workflow()
        last = flow.add(double, flow.add(double, flow.add(next_year, "2026-01-02").output).output)
        fanned = flow.map(double, flow.add(amounts).output)
        run = flow.submit()
        assert (run[last].result(), run[fanned].result()) == ({"value": 8108}, [{"value": 4}])


def test_object_never_gets_another_class(mw_inline):
    with pytest.raises(TypeError, match="Refund is not declared"):
        refund.submit(Refund(1))
    with pytest.raises(mw.ResultError, match="Refund is not declared"):
        refund.submit(Amount(1)).result()


def test_modes(mw_inline, monkeypatch):
    assert type_name.submit(date.min).result() == "date"
    monkeypatch.setenv("MW_PYTHON_CALLS", "plain")
    assert type_name.submit(date.min).result() == "str"
    monkeypatch.setenv("MW_PYTHON_CALLS", "exact")
    assert next_year.submit(date.min).result() == {"value": 2}
    with pytest.raises(TypeError, match="Amount is not declared"):
        double.submit(Amount(1))
    monkeypatch.setenv("MW_PYTHON_CALLS", "1")
    with pytest.raises(ValueError, match="exact or plain"):
        type_name.submit(1)
