"""Workflows: DAGs of functions and commands that are submitted atomically."""

from __future__ import annotations

import functools
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from types import GenericAlias
from typing import Any, Generic, Literal, ParamSpec, Self, TypeVar, Unpack, cast, overload

from .._base.http import Document
from .._base.options import CommandOptions, WorkflowOptions, reject_call_name, to_fields
from .._context.registry import resolve_names
from .._remote.backend import Backend
from .._remote.workflow_request import to_version2
from .._running import empty_list
from .._running.signature import Signature
from .._values.classes import undeclared_in
from .._values.codec import ResultOf, encode, unsupported
from .._values.envelope import ENVELOPE, FAN_OUT, RESULT_OF
from .._values.results import EXACT, ITEMS, PLAIN
from .aio import in_thread
from .array import ArrayHandle, AttachedArray
from .client import Client, Command, command_request, default_client, text_decoder
from .handle import Decoder, Handle
from .task import Task

P = ParamSpec("P")
R = TypeVar("R")


@dataclass(frozen=True)
class Step(Generic[R]):
    """A task in a workflow. The options `after`, `after_any` and `after_failed` accept it."""

    id: str
    """The step's name."""
    _workflow: Workflow = field(repr=False)
    _decoder: Decoder[Any] = field(repr=False)
    _ignores_result: bool = field(default=False, repr=False)

    @property
    def output(self) -> R:
        """A placeholder for the step's result. A step that has it as an argument waits for this step."""
        if self._ignores_result:
            raise TypeError(
                f"step {self.id!r} has no output, because its task has ignore_result=True; "
                "remove that option, or depend on the step with options(after=step)"
            )
        return cast(R, ResultOf(self.id, self._workflow))

    def items(self, format: Literal["lines", "json", "jsonl"]) -> Iterable[Any]:
        """Return a placeholder for the items in a command's result, which `Workflow.map` fans out over.

        The result has one item per line, one JSON array, or one JSON value per line.
        """
        if self.id in self._workflow._returns:
            raise TypeError(f"step {self.id!r} is not a command; fan out over its output")
        return cast(Iterable[Any], _Items(ResultOf(self.id, self._workflow), format))


class _Items:
    """The value of `Step.items`, which only `Workflow.map` accepts."""

    def __init__(self, result: ResultOf, format: str) -> None:
        self.result, self.format = result, format

    def __repr__(self) -> str:
        return repr(self.result)


class ArrayStep(Step[list[R]]):
    """A job array in a workflow."""


class Workflow:
    """A DAG of tasks. Add the steps, and then call `submit`.

    The options apply to the whole workflow. Its steps inherit the labels.
    """

    def __init__(self, name: str = "", **options: Unpack[WorkflowOptions]) -> None:
        self._tasks: dict[str, Document] = {}
        self._returns: dict[str, Any] = {}  # the type of each function step's output
        self._formats: dict[str, set[str]] = {}  # the result formats that the steps' readers need
        self._request = {**to_fields(options, WorkflowOptions), "name": name, "tasks": self._tasks}

    def add(self, task: Task[P, R], /, *args: P.args, **kwargs: P.kwargs) -> Step[R]:
        """Add a call of a function. The arguments can contain the `output` of earlier steps."""
        request = {name: value for name, value in task._fields.items() if name not in ("jobs", "max-fails")}
        request["run"], sources = self._encode(task._signature, args, kwargs)
        name = self._add(task.handler, request, sources)
        self._returns[name] = task._signature.hints.get("return", Any)
        return Step(name, self, task._decoder, task._ignores_result)

    def map(self, task: Task[..., R], values: Iterable[Any], /, **kwargs: Any) -> ArrayStep[R]:
        """Add a job array. If `values` is a step's `output` or `items`, the array fans out over that step's result."""
        request, sources = dict(task._fields), set[str]()
        if isinstance(source := cast(object, values), _Items):
            request["format"], source = source.format, source.result
        if isinstance(source, ResultOf):
            if kwargs:
                raise TypeError("a fan-out takes no further arguments; include them in the items")
            if source.workflow is not self:
                raise unsupported(source)
            if self._is_array(source.step):
                raise TypeError(
                    f"a fan-out needs the result of a single task, but step {source.step!r} is a map; "
                    "add a step that receives the map's output and returns it"
                )
            self._connect(source.step, task._signature, GenericAlias(list, task._signature.first_hint), {ITEMS})
            request = _fan_out(request, source.step)
        elif encoded := [self._encode(task._signature, (value,), kwargs) for value in values]:
            request["values"] = [payload for payload, _ in encoded]
            sources = sources.union(*(names for _, names in encoded))
        else:
            placement = {name: request[name] for name in ("queue", "priority") if name in request}
            no_values = self._add(empty_list.HANDLER, {**placement, "handler": empty_list.HANDLER}, set())
            request = _fan_out(request, no_values)
        name = self._add(task.handler, request, sources)
        self._returns[name] = GenericAlias(list, task._signature.hints.get("return", Any))
        return ArrayStep(name, self, task._decoder, task._ignores_result)

    def command(self, command: Command, **options: Unpack[CommandOptions]) -> Step[str]:
        """Add a bash command, which stops at its first failed line, or a program with its arguments."""
        request = command_request(command, options)
        for step in *request.get("after", ()), *request.get("after-any", ()):
            if step in self._returns and step not in self._formats:
                self._set_format(step, {PLAIN})  # The command can read the step's result.
        return Step(self._add("command", request, set()), self, text_decoder)

    def submit(self, client: Client | None = None) -> WorkflowHandle:
        """Submit either all steps or none."""
        target = client or default_client()
        return WorkflowHandle(target._backend, target._submit_workflow(self._request), self)

    asubmit = in_thread(submit, is_recorded=True)

    def _schedule_fields(self) -> Document:
        reject_call_name(self._request, "a schedule")
        return {"workflow": to_version2(resolve_names(self._request, False), is_scheduled=True)}

    def _add(self, default_name: str, request: Document, sources: set[str]) -> str:
        reject_call_name(request, "a step; pass it to Workflow")
        if ResultOf.MARKER in encode(request).lower():
            raise TypeError(
                "a step's output was formatted into a string, but it has no value until that step has run; "
                "pass the output as an argument, and build the string inside the function"
            )
        name = base = request.pop("name", None) or default_name.rpartition(".")[2]
        number = len(self._tasks)
        while name in self._tasks:
            number += 1
            name = f"{base}-{number}"
        if sources:
            request["after"] = sorted(sources.union(request.get("after", ())))
        self._tasks[name] = request
        return name

    def _is_array(self, step: str) -> bool:
        return "values" in self._tasks[step] or "each-from" in self._tasks[step]

    def _encode(
        self, signature: Signature, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> tuple[Document, set[str]]:
        """Return a call's payload, and the names of the steps whose results it needs."""
        uses: set[tuple[str, str]] = set()

        def placeholder(name: str, value: object) -> Document | None:
            if isinstance(value, Step):
                raise TypeError(f"pass the output of step {value.id!r} (step.output) instead of the step")
            if isinstance(value, _Items):
                raise TypeError(f"only a map can take the items of step {value.result.step!r}; pass its output instead")
            if not isinstance(value, ResultOf) or value.workflow is not self:
                return None
            uses.add((name, value.step))
            source, is_array = self._tasks[value.step], self._is_array(value.step)
            return {RESULT_OF: [value.step, "array" if is_array else "json" if "handler" in source else "text"]}

        payload = signature.to_payload(args, kwargs, placeholder, has_key="key" in self._request)
        for name, step in uses:
            payload[ENVELOPE]["outputs"] = True
            is_whole_argument = payload[ENVELOPE]["types"][name] == "result"
            self._connect(step, signature, signature.field_hint(name) if is_whole_argument else Any, set())
        return payload, {step for _, step in uses}

    def _connect(self, step: str, reader: Signature, hint: Any, words: set[str]) -> None:
        """Make a step encode its result so that a reader with the given annotation receives the same value."""
        if step not in self._returns:
            return
        if self._returns[step] != hint:
            if not (missing := undeclared_in(self._returns[step], reader.classes)):
                words = words | {EXACT}
            elif ITEMS not in words or not reader.unpacks({}):
                remedy = "annotate the parameter that receives it, or call mwqueue.register_type"
                raise TypeError(f"the output of step {step!r} contains the class {missing[0]}; {remedy}")
        self._set_format(step, (self._formats.get(step, set()) | words) - {PLAIN})

    def _set_format(self, step: str, words: set[str]) -> None:
        if self._formats.get(step) == words:
            return
        self._formats[step], request = words, self._tasks[step]
        if "each-from" in request:
            request["env"][FAN_OUT] = " ".join(sorted(words))
        for payload in [request["run"]] if "run" in request else request.get("values", ()):
            payload[ENVELOPE]["result"] = sorted(words)


def _fan_out(request: Document, source: str) -> Document:
    return {**request, "each-from": [source], "env": {**request.get("env", {}), FAN_OUT: ""}}


class WorkflowHandle(Handle[None]):
    """A submitted workflow. `result` waits for all steps, and `handle[step]` is the handle of one step."""

    def __init__(self, backend: Backend, submitted: Document, workflow: Workflow) -> None:
        super().__init__(backend, {"id": submitted["id"]}, lambda *_: None, submitted.get("outcome"))
        self._steps: Document = submitted["tasks"]
        self._is_resumed = False
        self._counts = {name: len(task["values"]) for name, task in workflow._tasks.items() if "values" in task}

    def _for_run(self, ref: Document) -> Self:
        resumed = super()._for_run(ref)
        read = functools.partial(self._backend.steps, resumed._ref)
        journal = self._recording()
        resumed._steps = resumed._control(journal, "steps of", read) if journal else read()
        resumed._is_resumed = True
        return resumed

    @overload
    def __getitem__(self, step: ArrayStep[R]) -> ArrayHandle[R]: ...
    @overload
    def __getitem__(self, step: Step[R]) -> Handle[R]: ...
    def __getitem__(self, step: Step[Any]) -> Handle[Any]:
        if step.id not in self._steps:
            raise KeyError(f"{self.id} has no step {step.id!r}, or its unique key matched an earlier workflow")
        ref = self._steps[step.id]
        if isinstance(step, ArrayStep) and self._is_resumed:  # Some elements may belong to an earlier run.
            return AttachedArray(self._backend, ref, step._decoder, with_retries=False)
        if isinstance(step, ArrayStep):
            return ArrayHandle(self._backend, ref, step._decoder, ref.get("count", self._counts.get(step.id)))
        return Handle(self._backend, ref, step._decoder, ref.get("outcome"))
