import dataclasses
from datetime import date

import pytest

import mwqueue as mw


@dataclasses.dataclass
class Undeclared:
    value: int


@mw.task
def add_year(day: date, extra):
    return Undeclared(day.year + extra["value"])


def test_plain_calls_are_converted_by_their_annotations(mw_inline, monkeypatch):
    with pytest.raises(TypeError, match="Undeclared"):
        add_year.submit(date(2026, 1, 2), Undeclared(1))
    monkeypatch.setenv("MW_PYTHON_PLAIN_CALLS", "1")
    assert add_year.submit("2026-01-02", Undeclared(1)).result() == {"value": 2027}
    assert list(add_year.map(["2026-01-02"], [Undeclared(2)]).result()) == [{"value": 2028}]
