"""The tasks of test_repairs.py."""

from pathlib import Path

import mwqueue as mw


@mw.task(queue="repairs")
def load(table: str, directory: Path) -> str:
    if (directory / table).exists():
        raise ValueError(f"{table} is corrupt")
    return table.upper()


@mw.task(queue="repairs")
def note(directory: Path, text: str) -> str:
    with (directory / "notes").open("a") as file:
        file.write(text)
    return text


@mw.task(queue="repairs")
def traced_load(table: str, directory: Path) -> str:
    note(directory, table)
    return load(table, directory)


@mw.task(queue="repairs", durable=True)
def order(directory: Path) -> str:
    mw.step("charge", note, directory, "$")
    return traced_load.submit("b", directory).result()


@mw.task(queue="repairs")
def gather(step: str) -> list[object]:
    job = mw.current_job()
    return [job.result_of(step), list(job.results_by_index(step))]


@mw.failure_hook
def alert(failure: mw.Failure) -> None:
    note(Path(mw.current_job().labels["directory"]), f"{failure.step} {failure.item!r} {failure.error.remote_type}")
