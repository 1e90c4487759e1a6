"""The client, and the process's default client."""

from __future__ import annotations

import asyncio
import dataclasses
import functools
import os
import re
from collections.abc import Iterable, Sequence
from typing import Any, Self, TypeVar, Unpack, cast, overload
from urllib.parse import quote

from .._base.config import attempt_login, find_login, is_default_url
from .._base.errors import KeyUsed
from .._base.http import Document
from .._base.options import CALL_NAME, CommandOptions, Options, limit_fields, to_fields, without_call_name
from .._context.helper_threads import to_thread
from .._context.job import running_job
from .._context.parent import acting_parent, current_parent
from .._context.registry import resolve_names
from .._remote.backend import Backend, HTTPBackend, key_in
from .._replay.declared import children
from .._replay.declared.drivers import arun, run
from .._replay.declared.journal import recording, recording_effects
from .._values.classes import Classes
from .._values.outcome import decode_result
from .aio import in_thread
from .array import ArrayHandle, AttachedArray
from .handle import Decoder, Handle
from .schedules import Schedules

T = TypeVar("T")
Command = str | Sequence[str | os.PathLike[str]]


def json_decoder(hint: Any, classes: Classes | None = None) -> Decoder[Any]:
    """Return the decoder for a handler's result of the given type."""
    return functools.partial(decode_result, hint=hint, classes=classes)


def text_decoder(task_id: str, data: bytes) -> str:
    """Decode what a command wrote to $MW_RESULT."""
    return data.decode(errors="surrogateescape")


def command_request(command: Command, options: CommandOptions) -> Document:
    """Return the task request for a command."""
    words = command if isinstance(command, str) else [os.fspath(argument) for argument in command]
    return {**to_fields(options, CommandOptions), "run": words}


def task_ref(task_id: str | int) -> Document:
    """Return the reference for an ID or a "key=K" that a user has supplied."""
    if key_in(str(task_id)):
        return {"id": str(task_id)}
    if not (match := re.fullmatch(r"(?:task-)?([0-9]{1,19})", str(task_id))):
        raise ValueError(f"invalid task ID {task_id!r}: use a form such as 42, 'task-0000000042' or 'key=order-7'")
    return {"id": f"task-{int(match[1]):010d}"}


def _reject_own_task(request: Document, ref: Document) -> None:
    """Raise `KeyUsed` if a submit without `join` has returned the task that made it, or that task's workflow."""
    job = running_job.get()
    if job and ref["id"] and ref["id"] in (job.task_id, job._job.get("workflow")) and not request.get("join"):
        raise KeyUsed(
            f"this submit creates no task, because the running task {ref['id']} has the same key; "
            "to run again, raise mwqueue.Snooze, or submit with the options unique and successor=True; "
            "if no further run is needed, submit with the options unique and join=True",
            "key_used",
            409,
        )


class Client:
    """A connection to a cluster. It is safe to use from threads, from asyncio and after `fork`.

    Without arguments, the client uses MW_URL and MW_TOKEN, the credentials of `mw login`, or a
    local queue, in that order. `url` can list several masters, separated by commas. Requests
    are retried during an outage, and raise `Unavailable` after `retry_for` seconds. The masters always have
    2 seconds to respond, and a wait without a timeout can take about 20 seconds longer to detect a frozen master.

    In a running task, a client without `url` and `token` acts as the task's owner.

    The asyncio form of each method has the prefix "a".
    """

    _is_inline = False

    def __init__(
        self, url: str | None = None, token: str | None = None, *, ca_file: str | None = None, retry_for: float = 60
    ) -> None:
        self._follows_attempt = not (url or token)
        parent = acting_parent() if self._follows_attempt else None
        login = attempt_login() if self._follows_attempt else None
        login = login or find_login(url, token, ca_file, fallback_token=parent.token if parent else "")
        self._own_backend: Backend = HTTPBackend(login, retry_for)

    @property
    def _backend(self) -> Backend:
        parent = acting_parent()
        token = parent.token if parent and self._follows_attempt else ""
        # A declared function must not record a proxy's response, whichever client it uses for its cluster.
        if not parent or self._is_inline or not (token or recording()):
            return self._own_backend
        if self._own_backend not in parent.backends:
            own = self._own_backend.http
            backend = HTTPBackend(dataclasses.replace(own.login, token=token or own.login.token), own.retry_for)
            backend.http.pool = own.pool
            backend.http.outlasts_proxy = bool(token) or is_default_url(own.login.url)
            backend.http.idle_seconds = 0.1  # Otherwise the threads of short attempts would pile up.
            parent.backends.setdefault(self._own_backend, backend)
        return cast(Backend, parent.backends[self._own_backend])

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the idle connections. Submitted tasks continue."""
        self._backend.close()

    @property
    def schedules(self) -> Schedules:
        """The recurring tasks."""
        return Schedules(self._backend.http)

    def _submit(self, request: Document, decoder: Decoder[T]) -> Handle[T]:
        return self._handle(request, self._submit_one(request), decoder)

    def _submit_one(self, request: Document) -> Document:
        request = resolve_names(request, self._is_inline)
        if recording_effects():
            return self._submit_all([request])[0]
        return self._backend.submit_one(without_call_name(request))

    def _submit_all(self, requests: list[Document], call_name: str = "") -> list[Document]:
        requests = [resolve_names(request, self._is_inline) for request in requests]
        if not (journal := recording_effects()):
            return [ref.result() for ref in self._backend.submit([without_call_name(each) for each in requests])]
        refs = []
        for batch, name in children.batches(requests, call_name):
            refs += children.refs_in(journal, run(journal, children.submit, self._backend, batch, name), len(batch))
        return refs

    def _submit_workflow(self, request: Document) -> Document:
        request = resolve_names(request, self._is_inline)
        if recording_effects():
            ref = self._submit_all([request])[0]
        else:
            ref = self._backend.submit_workflow(without_call_name(request))
        _reject_own_task(request, ref)
        return ref

    async def _asubmit(self, request: Document, decoder: Decoder[T]) -> Handle[T]:
        name = request.get(CALL_NAME, "")
        request = resolve_names(without_call_name(request), self._is_inline)
        if journal := recording_effects():
            entry = await arun(journal, children.submit, self._backend, [request], name)
            return self._handle(request, children.refs_in(journal, entry, 1)[0], decoder)
        if (parent := current_parent()) and not parent.is_first_attempt:  # Looking up earlier children blocks.
            return await to_thread(self._submit, request, decoder)
        return self._handle(request, await asyncio.wrap_future(self._backend.submit([request])[0]), decoder)

    def _handle(self, request: Document, ref: Document, decoder: Decoder[T]) -> Handle[T]:
        _reject_own_task(request, ref)
        return Handle(self._backend, ref, decoder, ref.get("outcome"))  # Only the inline mode sets the outcome.

    def _submit_array(self, request: Document, values: list[Any], decoder: Decoder[T]) -> ArrayHandle[T]:
        ref = self._submit_one({**request, "values": values}) if values else {"id": ""}
        if "unique" not in request and (journal := recording_effects()):
            children.check_array(journal, ref, len(values))
        _reject_own_task(request, ref)
        return ArrayHandle(self._backend, ref, decoder, None if "unique" in request and values else len(values))

    def command(self, command: Command, **options: Unpack[CommandOptions]) -> Handle[str]:
        """Submit a shell command line, or a program with its arguments.

        The result is the text that the command wrote to the file $MW_RESULT. See `Handle.logs` for
        its output.
        """
        return self._submit(command_request(command, options), text_decoder)

    def map_command(
        self, command: Command, values: Iterable[object], **options: Unpack[CommandOptions]
    ) -> ArrayHandle[str]:
        """Submit a job array that runs the command once per value. The value replaces `{}`."""
        return self._submit_array(command_request(command, options), list(values), text_decoder)

    @overload
    def call(self, handler: str, payload: object = None, **options: Unpack[Options]) -> Handle[Any]: ...
    @overload
    def call(
        self, handler: str, payload: object = None, *, returns: type[T], **options: Unpack[Options]
    ) -> Handle[T]: ...
    def call(self, handler: str, payload: object = None, *, returns: Any = Any, **options: Unpack[Options]) -> Any:
        """Submit a task by its handler's name, which can belong to a worker in any language.

        For a Python function, `payload` is a dictionary of its arguments by name.
        """
        return self._submit({**to_fields(options), "handler": handler, "run": payload}, json_decoder(returns))

    async def acall(
        self, handler: str, payload: object = None, *, returns: Any = Any, **options: Unpack[Options]
    ) -> Handle[Any]:
        """Like `call`, for asyncio."""
        return await self._asubmit({**to_fields(options), "handler": handler, "run": payload}, json_decoder(returns))

    def attach(self, task_id: str | int, returns: Any = Any) -> Handle[Any]:
        """Return the handle of a task whose result is JSON. It makes no request.

        `task_id` is an ID, or "key=K" with an idempotency key, which each call of the handle looks up.
        """
        return Handle(self._backend, task_ref(task_id), json_decoder(returns))

    def attach_command(self, task_id: str | int) -> Handle[str]:
        """Like `attach`, for a command."""
        return Handle(self._backend, task_ref(task_id), text_decoder)

    def attach_array(self, task_id: str | int, returns: Any = Any, *, with_retries: bool = False) -> ArrayHandle[Any]:
        """Like `attach`, for a job array. `returns` is the type of one element's result.

        A key, or the ID that `mw retry` or `mw resume` prints, stands for the whole repaired array.
        With `with_retries`, so does the first ID.
        """
        return AttachedArray(self._backend, task_ref(task_id), json_decoder(returns), with_retries)

    def set_limit(self, name: str, limit: int | str) -> None:
        """Create or replace a limit for the option `need`, like `mw limit set`. It needs a token with the role admin.

        `limit` is a concurrency limit such as 3, or a rate limit such as "10/s", "100/m" or "5/30s".
        The inline mode enforces no limits.
        """
        fields = limit_fields(limit)
        if not self._is_inline:
            self._backend.http.call("PUT", "/limits/" + quote(name, safe=""), fields)

    def request(self, method: str, path: str, body: object = None) -> dict[str, Any]:
        """Call a JSON route of the HTTP API, such as `/v1/workers`. The request must be safe to repeat."""
        response: Document = self._backend.http.call(method, path.removeprefix("/v1"), body)
        return response

    acommand = in_thread(command, is_recorded=True)
    amap_command = in_thread(map_command, is_recorded=True)
    aset_limit = in_thread(set_limit)
    arequest = in_thread(request)


_default: Client | None = None
_default_arguments: dict[str, Any] = {}


def default_client() -> Client:
    """Return the client that tasks use by default. The first call creates it."""
    global _default
    if _default is None:
        _default = Client(**_default_arguments)
    return _default


def installed_client() -> Client | None:
    """Return the default client, without creating one."""
    return _default


def set_default_client(client: Client | None = None, *, retry_for: float | None = None) -> Client | None:
    """Replace the default client, and return the previous one. With None, the next use creates a client.

    `retry_for` applies to the clients that are created that way. Unlike a `Client`, it needs no running queue,
    so you can set it in an application's settings.
    """
    global _default
    if retry_for is not None:
        if client:
            raise TypeError("pass a client or retry_for, not both; a Client has its own retry_for")
        _default_arguments["retry_for"] = retry_for
        if _default and _default._is_inline:  # A test can import the settings after it has chosen the inline mode.
            return _default
    previous, _default = _default, client
    return previous
