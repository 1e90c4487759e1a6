"""The conversion of a built workflow to a request of version 2.

An option means the same in a step as in a single task: `after` needs a success, a delay counts from the submit, a hook
runs in the queue of its task, and a text arrives unchanged. The keys of child workflows derive from the built form.
internal/policy/workflow/builder.go has the same rules for Go.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Mapping
from typing import Any

from .._base.http import Document
from .._values.codec import encode
from .._values.envelope import RESULT_OF

Steps = Mapping[str, Document]

_COMMAND_HOOKS = ("on-failure", "on-success")
_HOOKS = (*_COMMAND_HOOKS, "on-failure-handler")
_DEPENDENCIES = ("after", "after-any", "after-failed", "each-from")
_REFERENCE_START = re.compile(r"(\$+)(?=\(mw\.)")
_SCHEDULE_TEST = re.compile(r"(?<![\w.])scheduled\s*([!=]=\s*nil\b|\?[.?])|\bnil\s*[!=]=\s*scheduled\b")


def to_version2(built: Document, *, is_scheduled: bool = False) -> Document:
    """Return the request for a built workflow. Raise `ValueError` if the workflow has no clear meaning."""
    steps: Steps = built["tasks"]
    request = {**built, "version": 2, "tasks": {name: dict(step) for name, step in steps.items()}}
    for name, step in request["tasks"].items():
        _check_inherited_files(name, steps)
        _check_failed_outputs(name, steps)
        if not is_scheduled and _SCHEDULE_TEST.search(step.get("if", "")):
            raise ValueError(
                f"step {name!r} tests whether `scheduled` is nil, but every run has a time; "
                "decide in the program whether to add the step"
            )
        for setup in step.get("undoes", ()):
            if setup not in steps or steps[setup].get("finally"):
                raise ValueError(
                    f"step {name!r} undoes {setup!r}, which must be a step of this workflow without finally_"
                )
        if step.get("finally"):
            _require_setups(name, step, steps)
        if "each-from" in step:
            _name_item_format(step, steps)
        if "in" in step and (step.get("finally") or any(step.get(field) for field in _DEPENDENCIES)):
            request["delays-from-submit"] = True
    _spare_secrets(request)
    places = _hook_places(request)
    request["tasks"] = {name: _escape_fields(step) for name, step in request["tasks"].items()}
    return _escape_fields(request) | places


def _check_inherited_files(name: str, steps: Steps) -> None:
    step = steps[name]
    if not step.get("inherit-files"):
        return
    sources = [source for field in _DEPENDENCIES for source in step.get(field, ()) if source in steps]
    if step.get("finally"):
        sources += [source for source, other in steps.items() if not other.get("finally")]
    for source in sources:
        if steps[source].keys().isdisjoint(("handler", "dir", "outputs")):
            raise ValueError(
                f"step {name!r} inherits files, but a command passes on only its outputs; "
                f'give step {source!r} patterns such as outputs=["*.csv"], or outputs=[] if it has no files'
            )


def _check_failed_outputs(name: str, steps: Steps) -> None:
    step = steps[name]
    for source in step.get("after", ()):
        may_fail = source in steps and steps[source].get("allow-failure")
        if may_fail and encode({RESULT_OF: [source, "text"]}) in encode(step):
            raise ValueError(
                f"step {name!r} takes the output of the command {source!r}, which is empty if that command fails; "
                "remove allow_failure, and let the command succeed, for example with `|| true`"
            )


def _require_setups(name: str, step: Document, steps: Steps) -> None:
    """Make a finally step undo the steps under `after`, and run only if all of them have succeeded.

    A step with its own `undoes` keeps that list.
    The field "undoes" alone is met by one step or element, so the other cases get a condition. The master recognizes
    its form, and does not limit the number of tests.
    """
    required = [source for source in dict.fromkeys(step.get("after", ())) if source in steps]
    setups = [source for source in required if "undoes" not in step and not steps[source].get("finally")]
    if setups and all(steps[setup].get("allow-failure") for setup in setups):
        raise ValueError(
            f"step {name!r} has finally_, so it undoes a successful {setups[0]!r}, but that step has allow_failure; "
            f"use after_any, and add if_='{_state_of(setups[0])} == \"done\"' if it must not run after a failure, "
            "or remove finally_ if it only reads the step's output"
        )
    if setups:
        step["undoes"] = setups
    if not required or (len(required) == 1 and setups and steps[setups[0]].keys().isdisjoint(("values", "each-from"))):
        return
    tests = [
        _state_of(source) + (' in ["done", "failed"]' if steps[source].get("allow-failure") else ' == "done"')
        for source in required
    ]
    if _needs_all_done(step, steps):  # Release 1.6.0 limits the size of a test per step.
        tests = ['states == ["done"]']
    if step.get("if"):
        tests.append(f"({step['if']})")
    step["if"] = " && ".join(tests)


def _needs_all_done(step: Document, steps: Steps) -> bool:
    """Report whether all dependencies of a finally step are under `after`, and none of them may fail.

    The step depends on every step without `finally_`, whether or not it lists that step.
    """
    listed = set(step["after"])
    return (
        not any(step.get(field) for field in _DEPENDENCIES if field != "after")
        and all(source in steps and not steps[source].get("allow-failure") for source in listed)
        and all(name in listed or other.get("finally") for name, other in steps.items())
    )


def _state_of(step: str) -> str:
    return f"steps[{json.dumps(step, ensure_ascii=False)}].state"


def _name_item_format(step: Document, steps: Steps) -> None:
    [source] = step["each-from"]
    if item_format := step.pop("format", "json" if "handler" in steps[source] else None):
        step["each-from"] = {"step": source, "format": item_format}


def _mentions(command: object, variable: str) -> bool:
    return variable in re.findall(r"\w+", " ".join(command) if isinstance(command, list) else str(command))


def _spare_secrets(request: Document) -> None:
    """Let the finally steps and the failure hook run without the workflow's secrets that they do not mention."""
    shared: Mapping[str, str] = request.get("secret", {})
    hook_text = " ".join(request.get(hook, "") for hook in _COMMAND_HOOKS)
    for name, step in request["tasks"].items():
        own: Mapping[str, str] = step.get("secret", {})
        for variable in own:
            if variable not in shared and _mentions(hook_text, variable):
                raise ValueError(
                    f"the workflow's hook mentions {variable}, but only step {name!r} has that secret; "
                    "move it to the option secrets of the Workflow"
                )
        command = "" if "handler" in step else step["run"]
        for variable, secret in shared.items():
            if variable not in own and variable not in step.get("env", ()):
                is_needed = _mentions(command, variable) or _mentions(step.get("stdin", ""), variable)
                field = "secret" if is_needed or not step.get("finally") else "optional-secret"
                step[field] = {**step.get(field, {}), variable: secret}
    if shared:
        request["secret"] = {name: shared[name] for name in shared if _mentions(hook_text, name)}
        request["optional-secret"] = {name: shared[name] for name in shared if name not in request["secret"]}


def _hook_places(request: Document) -> Document:
    """Return the fields that run a step's hooks where the step runs, and the workflow's hooks beside its steps."""
    steps: Steps = dict(sorted(request["tasks"].items()))
    places = {name: _place(step, step) for name, step in steps.items() if not step.keys().isdisjoint(_HOOKS)}
    if steps and not request.keys().isdisjoint(_HOOKS):
        directories = Counter(step["dir"] for step in steps.values() if step.get("dir"))
        directory = max(directories, key=directories.__getitem__, default="")
        places[""] = _place(request, {"queue": next(iter(steps.values())).get("queue"), "dir": directory})
    if not any(places.values()):
        return {}
    first = next(iter(places.values()))
    if "dir" in first or any(place != first for place in places.values()):
        return {"hooks": places}
    for step in steps.values():  # A master of release 1.6.0 has only the defaults, which also apply to the steps.
        step["queue"] = step.get("queue") or "default"
    return {"defaults": first}


def _place(owner: Document, settings: Document) -> Document:
    fields = ("queue",) if owner.keys().isdisjoint(_COMMAND_HOOKS) else ("queue", "dir")
    return {field: settings[field] for field in fields if settings.get(field)}


def _escape_fields(request: Document) -> Document:
    """Escape what the master would read as a reference, such as $(mw.item). It does not expand code."""
    code = {"tasks", "if", *_COMMAND_HOOKS}
    if "handler" not in request and isinstance(request.get("run"), str):
        code.add("run")
    return {field: value if field in code else _escape(value) for field, value in request.items()}


def _escape(value: Any) -> Any:
    text = encode(value)
    return json.loads(_REFERENCE_START.sub(r"\1\1", text)) if "$(mw." in text else value
