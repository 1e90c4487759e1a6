"""A remote call equals the local call in value and type, or raises at submit."""

import collections
import dataclasses
import datetime
import types
import warnings

import call_shapes as shapes
import numpy
import pydantic
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from hypothesis.extra import numpy as numpy_st
from support import PATIENCE

import mwqueue as mw

NAMES = st.sampled_from(["a", "b", "c", "self", "args", "value", "type", "$mwqueue", "$has_results", "$result_of", "1"])
ZONES = st.sampled_from([None, datetime.UTC, shapes.PARIS, datetime.timezone(datetime.timedelta(hours=1), "CET")])
HASHABLE = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(),
    st.floats(),
    st.text(max_size=5),
    NAMES,
    st.binary(max_size=5),
    st.decimals(allow_nan=False),
    st.fractions(),
    st.complex_numbers(allow_nan=False),
    st.uuids(),
    st.dates(),
    st.timedeltas(),
    st.times(timezones=ZONES),
    st.datetimes(timezones=ZONES),
    st.sampled_from(shapes.CONSTANTS),
)
KEYS = HASHABLE | st.tuples(HASHABLE, HASHABLE)
OBJECTS = st.one_of(
    numpy_st.scalar_dtypes().flatmap(numpy_st.from_dtype),
    *(st.builds(cls, st.integers()) for cls in (shapes.Charge, shapes.Refund, shapes.Price)),
)


def containers(items):
    lists, dicts = st.lists(items, max_size=3), st.dictionaries(KEYS, items, max_size=3)
    return st.one_of(
        lists,
        dicts,
        st.dictionaries(NAMES, items, max_size=3),
        st.sets(KEYS, max_size=3),
        st.frozensets(KEYS, max_size=3),
        *(lists.map(cls) for cls in (tuple, collections.deque)),
        *(dicts.map(cls) for cls in (collections.OrderedDict, lambda d: collections.defaultdict(list, d))),
        *(items.map(cls) for cls in (shapes.Box, shapes.Wrapped, shapes.Single, lambda v: shapes.Order(Item=v))),
    )


VALUES = st.recursive(HASHABLE | OBJECTS, containers, max_leaves=5)
SETTINGS = settings(derandomize=True, database=None, deadline=None, suppress_health_check=list(HealthCheck))


def describe(value):
    """Return a form that is equal only for values with the same content and types. It does not use the codec."""
    if isinstance(value, dict | types.MappingProxyType):
        content = [describe(pair) for pair in value.items()], repr(getattr(value, "default_factory", None))
    elif isinstance(value, set | frozenset):
        content = sorted(repr(describe(item)) for item in value)
    elif isinstance(value, list | tuple | collections.deque):
        content = [describe(item) for item in value]
    elif isinstance(value, pydantic.BaseModel):
        content = describe(value.__getstate__())
    elif dataclasses.is_dataclass(value) or isinstance(value, shapes.Wrapped):
        content = describe(vars(value))
    elif isinstance(value, numpy.datetime64 | numpy.timedelta64):
        content = value.dtype.str, value.tobytes()
    else:
        content = repr(value)
    return type(value), content


def check_calls(examples, **options):
    outcomes = collections.Counter()

    @settings(SETTINGS, max_examples=examples)
    @given(st.sampled_from(shapes.TASKS), st.lists(VALUES, max_size=3), st.dictionaries(NAMES, VALUES, max_size=2))
    def calls(task, args, kwargs):
        try:
            expected = describe(task(*args, **kwargs))
        except TypeError:
            expected = None
        try:
            handle = task.options(**options).submit(*args, **kwargs)
        except TypeError as error:
            # Before Python 3.13, inspect rejects some keywords that repeat a positional-only name.
            assert expected is None or "positional only" in str(error)
            return
        outcomes[expected is not None] += 1
        if expected is None:  # A decorator hides the signature.
            assert handle.exception(PATIENCE).remote_type == "TypeError"
        else:
            assert describe(handle.result(PATIENCE)) == expected

    @settings(SETTINGS, max_examples=examples)
    @given(st.sampled_from(shapes.ECHOES), VALUES)
    def values(echo, value):
        assert describe(echo.options(**options).submit(value).result(PATIENCE)) == describe(value)

    @settings(SETTINGS, max_examples=examples // 5)
    @given(st.lists(VALUES, min_size=1, max_size=3))
    def workflows(items):
        flow, echo = mw.Workflow(), shapes.ECHOES[0].options(**options)
        fanned, mapped = flow.map(echo, flow.add(echo, items).output), flow.map(echo, items)
        last = flow.add(echo, (fanned.output, {1: mapped.output}))
        assert describe(flow.submit()[last].result(PATIENCE)) == describe((items, {1: items}))

    calls(), values(), workflows()
    assert outcomes[True] > examples / 10


def test_default_mode_changes_a_value_only_with_a_warning(mw_inline):
    @settings(SETTINGS, max_examples=300)
    @given(st.sampled_from(shapes.ECHOES), VALUES)
    def values(echo, value):
        with warnings.catch_warnings(record=True, action="always") as caught:
            result = echo.submit(value).result()
        assert describe(result) == describe(value) or any("is converted to" in str(w.message) for w in caught)

    values()


def test_inline(mw_inline):
    check_calls(200)


def test_on_a_cluster(mw_worker, queue):
    mw_worker("call_shapes", "-q", queue, "-c1")
    check_calls(100, queue=queue)
