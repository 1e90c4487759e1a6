"""Pairs the calls of a replay with their entries. It follows internal/policy/journal/matching.go."""

from __future__ import annotations

import contextlib
import hashlib
import json
from collections import Counter, defaultdict, deque
from collections.abc import Iterator, Mapping
from contextvars import ContextVar
from typing import NamedTuple

from ..._base.http import Document
from ..._context.journal import Key
from ..._values.codec import encode
from ..._values.defaults import encode_significant

_ARGS, _KEY, _NAME = " args=", " key=", " name="
_DIGEST_LENGTH = 12
_MAX_NAME = 200
_MAX_SUBJECT = _MAX_NAME - len(_ARGS) - 2 * _DIGEST_LENGTH
_BY_ARGUMENTS, _BY_ORDER = "arguments", "order"

_rule = ContextVar("mwqueue.match", default="")


def match_by_arguments() -> contextlib.AbstractContextManager[None]:
    """Declare that a durable function's call in the block is new unless the journal has its arguments.

    Use it for a call that a deployment has added, and for calls whose order varies. The arguments must be the
    same in every replay.
    """
    return _using(_BY_ARGUMENTS)


def match_by_order() -> contextlib.AbstractContextManager[None]:
    """Declare that a durable function's calls in the block keep their order, although their arguments can change.

    A submit or a send gets the next entry of its handler or topic. A step gets the next entry of its name.
    """
    return _using(_BY_ORDER)


@contextlib.contextmanager
def _using(rule: str) -> Iterator[None]:
    token = _rule.set(rule)
    try:
        yield
    finally:
        _rule.reset(token)


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:_DIGEST_LENGTH]


class CallDigests(NamedTuple):
    """The digests of a submit's or send's arguments. A call matches an entry if any of them is equal."""

    exact: str
    significant: str
    """Omits the fields that have their default value, and the caller's own ID. mwqueue 1.3 ignores this digest."""
    portable: str
    """Omits the caller's own ID, which changes with a resume."""


def call_digests(arguments: object, significant: object, own_id: str) -> CallDigests:
    """Return the digests of a call. `significant` is like `arguments`, but its payloads omit the default fields."""
    forms = encode(arguments), encode_significant(significant)
    whole, reduced = (json.dumps(json.loads(form), sort_keys=True) for form in forms)
    return CallDigests(digest(whole), digest(reduced.replace(own_id, "self")), digest(whole.replace(own_id, "self")))


def is_settled(entry: Document) -> bool:
    """Report whether an entry holds the call's outcome."""
    return bool(entry.get("done") or (entry.get("failed") and not entry.get("rerun")))


class Mismatch(Exception):
    """A call cannot be paired with an entry without a guess."""


class EffectMatcher:
    """Holds the submits and sends that the replay has not reached. The caller serializes the calls.

    An entry's name has the handler or topic, the call's name if it has one, and the digests of the arguments.
    """

    def __init__(self, entries: Mapping[Key, Document]) -> None:
        self._unreached = defaultdict[tuple[str, str], dict[Key, Document]](dict)  # by kind and subject
        self._unreached_named = defaultdict[str, dict[Key, Document]](dict)  # by label
        self._last = defaultdict[tuple[str, str], int](int)  # the highest numbers
        self._called: set[str] = set()  # labels
        self._changed: set[str] = set()  # the labels of the calls that have got an entry with other arguments
        for key in sorted((each for each in entries if each.kind in ("child", "send")), key=lambda each: each.n):
            group = key.kind, _subject_of(key)
            self._unreached[group][key], self._last[group] = entries[key], key.n
            if label := _label_of(key):
                self._unreached_named[label][key] = entries[key]

    def match(self, kind: str, subject: str, name: str, call: CallDigests, has_key: bool) -> Key:
        """Return the key of a submit or a send, given its handler or topic. The name can be empty."""
        if len(subject.encode()) > _MAX_SUBJECT:
            subject = digest(subject)
        label = name if len(f"{subject}{_NAME}{name}".encode()) <= _MAX_SUBJECT or not name else digest(name)
        if label in self._changed:
            raise _shared_name("child", name)
        unreached = self._unreached[kind, subject]
        key = self._named_entry(unreached, name, label, call) if name else _unnamed_entry(unreached, call)
        if key is None and _rule.get() != _BY_ARGUMENTS:
            for other, entry in unreached.items():
                both_have_keys = has_key and _KEY in other.name
                if not (entry.get("rerun") or both_have_keys or (name and _label_of(other))):
                    raise _other_arguments(kind, subject, bool(name or _label_of(other)))
        self._called.add(label)
        if key:
            del self._unreached[kind, _subject_of(key)][key]
            self._unreached_named[_label_of(key)].pop(key, None)
            return key
        self._last[kind, subject] += 1
        return Key(kind, _entry_name(subject, label, call, has_key), self._last[kind, subject])

    def _named_entry(self, unreached: Mapping[Key, Document], name: str, label: str, call: CallDigests) -> Key | None:
        """Return a named call's entry. That entry has no name if a deployment has added the name."""
        own, rule = self._unreached_named[label], _rule.get()
        for key in unreached:
            if _label_of(key) in ("", label) and (rule == _BY_ORDER or _has_arguments(key, call)):
                return key
            if key in own and len(own) == 1:  # The later entries belong to other calls.
                break
        if not own or rule == _BY_ARGUMENTS:
            return None
        first = next(iter(own))
        if rule == _BY_ORDER or _has_arguments(first, call):
            return first
        if len(own) == 1 and label not in self._called:
            if not own[first].get("rerun"):
                self._changed.add(label)
            return first
        if all(entry.get("rerun") for entry in own.values()):
            return None
        raise _shared_name("child", name)


def _unnamed_entry(unreached: Mapping[Key, Document], call: CallDigests) -> Key | None:
    equal = (each for each in unreached if not _label_of(each) and _has_arguments(each, call))
    return next(iter(unreached) if _rule.get() == _BY_ORDER else equal, None)


def _entry_name(subject: str, label: str, call: CallDigests, has_key: bool) -> str:
    name = subject + (_NAME + label if label else "") + (_KEY if has_key else _ARGS) + call.exact + call.significant
    if call.portable != call.significant and len(name.encode()) + _DIGEST_LENGTH <= _MAX_NAME:
        name += call.portable
    return name


def _subject_of(key: Key) -> str:
    head = key.name.rpartition(" ")[0]
    return head.partition(_NAME)[0] if key.kind == "child" else head


def _label_of(key: Key) -> str:
    return key.name.rpartition(" ")[0].partition(_NAME)[2] if key.kind == "child" else ""


def _has_arguments(key: Key, call: CallDigests) -> bool:
    digests = key.name.rpartition("=")[2]
    return digests.startswith(call.exact) or digests.endswith(call.portable) or call.significant in digests


def _other_arguments(kind: str, subject: str, is_named: bool) -> Mismatch:
    difference = "other arguments or another call_name" if is_named else "other arguments"
    text = (
        f"{kind} {subject!r}: an earlier attempt has recorded {difference}; if this is that call, "
        'make it inside mwqueue.match_by_order(), which repeats no work, and run "mw resume"; '
        "only for an additional or moved call, use mwqueue.match_by_arguments(), which runs it as new"
    )
    if kind == "child" and not is_named:
        text += "; in new tasks, a child with the option call_name can change its arguments"
    return Mismatch(text)


def _shared_name(kind: str, name: str) -> Mismatch:
    return Mismatch(
        f"{kind} {name!r}: several calls have this name, and an earlier attempt has recorded other arguments, so a "
        "call would get another call's result; if the items have changed, make the calls inside "
        "mwqueue.match_by_arguments(); if only their arguments have changed, use mwqueue.match_by_order(); "
        'then continue with "mw resume"'
    )


class StepDigests(NamedTuple):
    """The digests of a step's arguments. A digest is empty if there are no such arguments, or in an older entry."""

    exact: str = ""
    dates: str = ""
    volatile: str = ""
    """Covers the values that can differ in every replay, such as times and floats."""
    portable: str = ""
    """Like `exact`, without the caller's own ID, which changes with a resume. Empty if the two are equal."""

    def __str__(self) -> str:
        return " ".join(self).rstrip()

    @property
    def group(self) -> tuple[str, str]:
        """The digests of the stable arguments."""
        return self.exact, self.dates

    @classmethod
    def parse(cls, text: str) -> StepDigests:
        return cls(*text.split(" ")[: len(cls._fields)])

    @classmethod
    def of(cls, entry: Document) -> StepDigests:
        detail = str(entry.get("detail", ""))
        if entry.get("done"):
            return cls.parse(detail)
        with contextlib.suppress(ValueError, LookupError, TypeError):  # A backoff or an older failure has no digests.
            return cls.parse(str(json.loads(detail)["call"]))
        return cls()

    def accepts(self, call: StepDigests) -> bool:
        """Report whether a call can be the recorded call."""
        is_same = self.exact == call.exact or (self.portable or self.exact) == (call.portable or call.exact)
        return not any(self) or (is_same and self.dates in ("", call.dates))


class StepMatcher:
    """Pairs the steps that have one name with their entries. The caller serializes the calls.

    A step that is alone with its name takes its entry, whatever its arguments. If its arguments have changed, a
    further step with that name fails the task, because the first step was then an item of a loop.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._unreached: dict[int, StepDigests] = {}  # by the number of the entry
        self._settled: set[int] = set()
        self._by_digests: dict[StepDigests, deque[int]] = {}
        self._taken: set[int] = set()
        self._next = 1  # the lowest free number
        self._has_changed = False
        # A group has the steps that can differ only in their volatile values, which then identify the items.
        self._group_sizes = Counter[tuple[str, str]]()  # of the entries
        self._drifted: set[tuple[str, str]] = set()  # the groups in which a call has got an entry with other values

    def add(self, n: int, entry: Document) -> None:
        """Add a loaded entry. The numbers must increase."""
        self._unreached[n] = digests = StepDigests.of(entry)
        self._by_digests.setdefault(digests, deque()).append(n)
        self._group_sizes[digests.group] += 1
        if is_settled(entry):
            self._settled.add(n)

    def match(self, call: StepDigests) -> Key:
        """Return the key of the next step."""
        if self._has_changed:
            raise _shared_name("step", self._name)
        while self._next in self._taken:
            self._next += 1
        n = self._next if _rule.get() == _BY_ORDER else self._own_entry(call) or self._other_entry()
        self._unreached.pop(n, None)
        self._taken.add(n)
        return Key("step", self._name, n)

    def _own_entry(self, call: StepDigests) -> int | None:
        following = self._unreached.get(self._next)
        if following is not None and not any(following):
            return self._next
        equal = self._by_digests.get(call, deque()) if any(call) else deque[int]()
        while equal and equal[0] not in self._unreached:
            equal.popleft()
        similar = (n for n, recorded in self._unreached.items() if any(recorded) and recorded.accepts(call))
        n = equal[0] if equal else next(similar, None)
        if call.volatile:
            self._check_volatile(call, self._unreached[n] if n and n in self._settled else call)
        return n

    def _check_volatile(self, call: StepDigests, recorded: StepDigests) -> None:
        has_drifted = recorded.volatile not in ("", call.volatile)
        if call.group in self._drifted or (has_drifted and self._group_sizes[recorded.group] > 1):
            raise Mismatch(
                f"step {self._name!r}: several calls have this name, and their times, floats or bytes have changed, so "
                "a call would get another call's result; restore the items, or use mwqueue.match_by_order() if the "
                'calls are the same; then continue with "mw resume"'
            )
        if has_drifted:
            self._drifted.add(call.group)

    def _other_entry(self) -> int:
        """Return the number of a step whose arguments no entry has."""
        n = self._next
        if n not in self._unreached:
            return n
        if _rule.get() != _BY_ARGUMENTS:
            if len(self._unreached) == 1 and not self._taken:
                self._has_changed = n in self._settled
                return n
            if n in self._settled:
                raise _shared_name("step", self._name)
        while n in self._unreached or n in self._taken:  # A failed step keeps its idempotency key.
            n += 1
        return n


def step_matchers(entries: Mapping[Key, Document]) -> dict[str, StepMatcher]:
    """Return the matchers of the loaded steps, by name."""
    matchers: dict[str, StepMatcher] = {}
    for key in sorted((each for each in entries if each.kind == "step"), key=lambda each: each.n):
        if key.name not in matchers:
            matchers[key.name] = StepMatcher(key.name)
        matchers[key.name].add(key.n, entries[key])
    return matchers
