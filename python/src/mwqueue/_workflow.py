"""Workflows: DAGs of functions and commands that are submitted atomically."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, Generic, ParamSpec, TypeVar, Unpack, cast, overload

from ._aio import in_thread
from ._array import ArrayHandle
from ._backend import Backend
from ._client import Client, Command, command_request, default_client, text_decoder
from ._codec import RESULT_OF, ResultOf, to_json
from ._handle import Decoder, Handle
from ._http import Document
from ._options import CommandOptions, WorkflowOptions, to_fields
from ._signature import HAS_RESULTS
from ._task import Task

P = ParamSpec("P")
R = TypeVar("R")


@dataclass(frozen=True)
class Step(Generic[R]):
    """A task in a workflow. The options `after`, `after_any` and `after_failed` accept it."""

    id: str
    """The step's name."""
    _workflow: Workflow = field(repr=False)
    _decoder: Decoder[Any] = field(repr=False)

    @property
    def output(self) -> R:
        """A placeholder for the step's result. A step that has it as an argument waits for this step."""
        return cast(R, ResultOf(self.id, self._workflow))


class ArrayStep(Step[list[R]]):
    """A job array in a workflow."""


class Workflow:
    """A DAG of tasks. Add the steps, and then call `submit`.

    The options apply to the whole workflow. Its steps inherit the labels.
    """

    def __init__(self, name: str = "", **options: Unpack[WorkflowOptions]) -> None:
        self._tasks: dict[str, Document] = {}
        self._request = {**to_fields(options, WorkflowOptions), "name": name, "tasks": self._tasks}

    def add(self, task: Task[P, R], /, *args: P.args, **kwargs: P.kwargs) -> Step[R]:
        """Add a call of a function. The arguments can contain the `output` of earlier steps."""
        request = task.prepare(*args, **kwargs)._request
        request["run"], sources = self._encode(request["run"])
        return Step(self._add(task.handler, request, sources), self, task._decoder)

    def map(self, task: Task[..., R], values: Iterable[Any], /, **kwargs: Any) -> ArrayStep[R]:
        """Add a job array. If `values` is a step's `output`, the array fans out over that step's result."""
        request, sources = dict(task._fields), set[str]()
        if isinstance(source := cast(object, values), ResultOf):
            if kwargs:
                raise TypeError("a fan-out takes no further arguments; include them in the items")
            request["each-from"] = sorted(self._encode({"values": source})[1])
        else:
            encoded = [self._encode(task._signature.to_payload((value,), kwargs)) for value in values]
            request["values"] = [payload for payload, _ in encoded]
            sources = sources.union(*(names for _, names in encoded))
        return ArrayStep(self._add(task.handler, request, sources), self, task._decoder)

    def command(self, command: Command, **options: Unpack[CommandOptions]) -> Step[str]:
        """Add a shell command line, or a program with its arguments."""
        return Step(self._add("command", command_request(command, options), set()), self, text_decoder)

    def submit(self, client: Client | None = None) -> WorkflowHandle:
        """Submit either all steps or none."""
        backend = (client or default_client())._backend
        return WorkflowHandle(backend, backend.submit_workflow(self._request), self)

    asubmit = in_thread(submit)

    def _schedule_fields(self) -> Document:
        return {"workflow": self._request}

    def _add(self, default_name: str, request: Document, sources: set[str]) -> str:
        name = base = request.pop("name", None) or default_name.rpartition(".")[2]
        number = len(self._tasks)
        while name in self._tasks:
            number += 1
            name = f"{base}-{number}"
        if sources:
            request["after"] = sorted(sources.union(request.get("after", ())))
        self._tasks[name] = request
        return name

    def _encode(self, payload: Document) -> tuple[Document, set[str]]:
        """Return a payload as plain data, and the names of the steps whose results it needs."""
        sources = set()

        def convert(value: object) -> object:
            if isinstance(value, Step):
                raise TypeError(f"pass the output of step {value.id!r} (step.output) instead of the step")
            if not isinstance(value, ResultOf) or value.workflow is not self:
                return to_json(value)
            sources.add(value.step)
            source = self._tasks[value.step]
            is_array = "values" in source or "each-from" in source
            return {RESULT_OF: [value.step, "array" if is_array else "json" if "handler" in source else "text"]}

        plain = json.loads(json.dumps(payload, default=convert, allow_nan=False))
        return ({**plain, HAS_RESULTS: True} if sources else plain), sources


class WorkflowHandle(Handle[None]):
    """A submitted workflow. `result` waits for all steps, and `handle[step]` is the handle of one step."""

    def __init__(self, backend: Backend, submitted: Document, workflow: Workflow) -> None:
        super().__init__(backend, {"id": submitted["id"]}, lambda *_: None, submitted.get("outcome"))
        self._steps: Document = submitted["tasks"]
        self._counts = {name: len(task["values"]) for name, task in workflow._tasks.items() if "values" in task}

    @overload
    def __getitem__(self, step: ArrayStep[R]) -> ArrayHandle[R]: ...
    @overload
    def __getitem__(self, step: Step[R]) -> Handle[R]: ...
    def __getitem__(self, step: Step[Any]) -> Handle[Any]:
        if step.id not in self._steps:
            raise KeyError(f"{self.id} has no step {step.id!r}, or its unique key matched an earlier workflow")
        ref = self._steps[step.id]
        if isinstance(step, ArrayStep):
            return ArrayHandle(self._backend, ref, step._decoder, ref.get("count", self._counts.get(step.id)))
        return Handle(self._backend, ref, step._decoder, ref.get("outcome"))
