"""The flag `--reload`: restarting the worker when a source file changes."""

from __future__ import annotations

import asyncio
import contextlib
import importlib.util
import logging
import os
from collections.abc import Iterator, Sequence

from .._base.http import Transport
from .settings import Settings, WorkerError
from .supervisor import Supervisor

log = logging.getLogger("mwqueue.worker")

_POLL_SECONDS = 0.5
_SKIPPED = ("__pycache__", "node_modules", "site-packages")
_ENVIRONMENT_MARKERS = {"pyvenv.cfg", "conda-meta"}


class Sources:
    """The Python files below the working directory, PYTHONPATH and the packages of the task modules."""

    def __init__(self, modules: Sequence[str]) -> None:
        roots = [".", *os.environ.get("PYTHONPATH", "").split(os.pathsep)]
        for name in filter(None, (module.partition(".")[0] for module in modules)):
            if spec := importlib.util.find_spec(name):  # It imports nothing for a top-level name.
                roots += spec.submodule_search_locations or [os.path.dirname(spec.origin or "")]
        self._roots = {os.path.abspath(root) for root in roots}
        self._versions = self._scan()

    def _scan(self) -> dict[str, tuple[int, int]]:
        versions = {}
        for path in {path for root in self._roots for path in _python_files(root)}:
            with contextlib.suppress(OSError):
                status = os.stat(path)
                versions[path] = status.st_mtime_ns, status.st_size
        return versions

    def take_changes(self) -> list[str]:
        """Return the files that were changed, added or removed since the last call."""
        previous, self._versions = self._versions, self._scan()
        changed = sorted({path for path, _ in previous.items() ^ self._versions.items()})
        for path in changed:
            # Python validates cached bytecode by whole seconds, so it can miss a quick edit.
            with contextlib.suppress(OSError):
                os.remove(importlib.util.cache_from_source(path))
        return changed

    async def wait_for_change(self) -> None:
        """Return when a file has changed."""
        while not (changed := await asyncio.to_thread(self.take_changes)):
            await asyncio.sleep(_POLL_SECONDS)
        log.info("reloading, because %s has changed", os.path.relpath(changed[0]))


def _python_files(root: str) -> Iterator[str]:
    for directory, children, files in os.walk(root):
        if directory != root and _ENVIRONMENT_MARKERS.intersection(children + files):
            children.clear()
            continue
        children[:] = [name for name in children if not name.startswith(".") and name not in _SKIPPED]
        yield from (os.path.join(directory, name) for name in files if name.endswith(".py") and name[0] != ".")


async def serve_until_change(supervisor: Supervisor, sources: Sources) -> bool:
    """Run a supervisor until a source file changes or a signal arrives, and report whether to start another one."""

    async def drain_after_change() -> None:
        await sources.wait_for_change()
        supervisor.drain()

    change = asyncio.create_task(drain_after_change())
    try:
        await supervisor.run()
    except WorkerError as error:
        log.error("%s\nwaiting for a source file to change", error)
        await asyncio.wait([change, supervisor.signalled], return_when=asyncio.FIRST_COMPLETED)
    finally:
        change.cancel()
    sources.take_changes()
    return not supervisor.signalled.done()


def serve(settings: Settings, transport: Transport) -> None:
    """Run one supervisor after another until a signal arrives. Only their children import the application."""
    sources = Sources(settings.modules)

    async def serve_once() -> bool:
        return await serve_until_change(Supervisor(settings, transport), sources)

    with contextlib.suppress(KeyboardInterrupt):  # Between two supervisors, no signal handler is installed.
        while asyncio.run(serve_once()):
            pass
