"""Tasks under the tools that an application's tests use to replace functions and clocks."""

import datetime
import sys
import time
import uuid
from unittest import mock

import pytest
import tasks

import mwqueue as mw

REAL = datetime.date, datetime.datetime


class Fake(type):
    """As in freezegun, the real values are instances of the fake classes."""

    def __instancecheck__(cls, value):
        return isinstance(value, cls.__bases__[0])

    def __subclasscheck__(cls, other):
        return issubclass(other, cls.__bases__[0])


class FakeDate(datetime.date, metaclass=Fake):
    __module__ = "freezegun.api"


class FakeDatetime(datetime.datetime, FakeDate):
    __module__ = "freezegun.api"


def test_submits_stay_distinct_if_uuid4_is_constant(anywhere):
    with mock.patch("uuid.uuid4", return_value=uuid.UUID(int=7)):
        handles = [tasks.add.submit(n) for n in (1, 1, 2)]
    assert len({handle.id for handle in handles}) == 3
    assert mw.gather(handles) == [2, 2, 3]


def test_autospec_needs_no_queue(monkeypatch):
    monkeypatch.setattr("mwqueue._api.task.default_client", mock.Mock(side_effect=mw.ConfigError("no queue found")))
    with mock.patch("tasks.add", autospec=True) as add:
        tasks.add.submit(1, 2)
    add.submit.assert_called_once_with(1, 2)


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("is_frozen", [True, False])
@pytest.mark.parametrize("classes", [REAL, (FakeDate, FakeDatetime)], ids=["real", "fake"])
def test_dates_keep_their_types_under_freezegun(mw_inline, monkeypatch, classes, is_frozen):
    if is_frozen:  # freezegun replaces the classes in every module that has imported them.
        for module in [module for name, module in sys.modules.copy().items() if name.startswith("mwqueue.")]:
            for real, fake in zip(REAL, (FakeDate, FakeDatetime), strict=True):
                if vars(module).get(real.__name__) is real:
                    monkeypatch.setattr(module, real.__name__, fake)
    values = [classes[0](2020, 1, 2), classes[1](2020, 1, 2, 3, tzinfo=datetime.UTC, fold=1)]
    result = tasks.echo.submit(values).result()
    assert result == values and result[1].fold == 1


def test_a_task_can_move_the_clock_back(mw_inline):
    clock = mock.Mock(return_value=100.0)

    @mw.task
    def travel():
        clock.return_value = 1.0

    with mock.patch.object(time, "perf_counter", clock):
        assert travel.submit().result() is None
