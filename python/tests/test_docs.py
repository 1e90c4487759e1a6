"""The Python blocks of the manual. A block whose first line names a file is appended to that file."""

import importlib
import os
import re
import subprocess
import sys

import pytest
from support import PATIENCE, REPOSITORY, code_blocks, eventually, free_address, run

import mwqueue as mw
from mwqueue.testing import find_mw


@pytest.mark.parametrize(
    ("page", "module"),
    [("python.md", "app.tasks"), ("from-celery-rq.md", "shop.tasks"), ("durable-functions.md", "orders")],
)
def test_page(page, module, mw_worker, mw_client, tmp_path, monkeypatch):
    blocks = code_blocks(f"docs/guides/{page}")
    for block in blocks:
        if "mwqueue.integrations" in block:  # test_integrations.py runs it in an environment with those libraries.
            continue
        if block.startswith("# Celery\n"):
            compile(block, page, "exec")
            continue
        name = re.match(r"# (\S+\.py)\n", block)
        path = tmp_path / (name[1] if name else "main.py")
        path.parent.mkdir(exist_ok=True)
        with path.open("a") as file:
            file.write(block)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", os.fspath(REPOSITORY / "python/src"))
    mw_worker(module, "--allow-pickle")
    try:
        run(sys.executable, "main.py")
    finally:
        for schedule in mw_client.schedules.list():
            mw_client.schedules.delete(schedule.name)
    assert " passed" in run(sys.executable, "-m", "pytest", "-p", "no:mwqueue", "-p", "mwqueue.pytest_plugin")


def test_streams_page(mw_worker, tmp_path, monkeypatch):
    first, second = code_blocks("docs/guides/streams.md")
    definition, reader = first.split("\nfor item")
    (tmp_path / "answers.py").write_text(definition + STREAMING_FUNCTION)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", os.fspath(REPOSITORY / "python/src"))
    mw_worker("answers")
    assert run(sys.executable, "-c", f"from answers import *\nfor item{reader}") == "Hello world"
    program = f"from answers import *\nhandle = chat.submit()\n{second}print(texts)"
    assert run(sys.executable, "-c", program) == "{None: '', 'model': 'Hello world'}\n"


STREAMING_FUNCTION = """
def model():
    mw.emit("Hello")
    if mw.current_job().attempt == 1:
        raise ConnectionError
    mw.emit(" world")

@mw.task(durable=True, retries=1, backoff="1ms")
def chat():
    mw.step("model", model)
"""

BATCH_SERVICE = """
import asyncio, pathlib
import embeddings

real, log = embeddings.embed_many, pathlib.Path("requests")

async def failing_once(texts):
    is_first = not log.exists()
    with log.open("a") as file:
        print(*texts, file=file)
    while not pathlib.Path("gate").exists():
        await asyncio.sleep(0.01)
    if is_first:
        raise ConnectionError
    return await real(texts)

embeddings.embed_many = failing_once
"""


def test_batching_example(mw_worker, mw_client, queue, tmp_path, monkeypatch):
    [block] = (each for each in code_blocks("docs/guides/python.md") if each.startswith("# app/embeddings.py"))
    (tmp_path / "embeddings.py").write_text(block)
    (tmp_path / "service.py").write_text(BATCH_SERVICE)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    embed = importlib.import_module("embeddings").embed.options(queue=queue, backoff="1ms")
    handles = {"x" * n: embed.submit("x" * n) for n in range(1, 41)}
    mw_worker("embeddings", "service", "--pool=thread", "--concurrency=20", f"--queue={queue}")

    log = tmp_path / "requests"
    eventually(lambda: log.exists() and log.read_text().endswith("\n"))
    creator = handles.pop(log.read_text().split()[0])  # The batch must outlive the task that has created it.
    creator.cancel()
    assert creator.exception(PATIENCE)
    (tmp_path / "gate").touch()

    assert {text: handle.result(PATIENCE) for text, handle in handles.items()} == {t: [len(t)] for t in handles}
    assert 1 < max(len(line.split()) for line in log.read_text().splitlines()) <= 20


def test_every_option_is_documented():
    page = (REPOSITORY / "docs/reference/task-options.md").read_text()
    assert [name for name in mw.CommandOptions.__annotations__ if f"`{name}`" not in page] == []


def test_chat_tutorial_quotes_its_files():
    page = (REPOSITORY / "docs/tutorials/chat-agent.md").read_text()
    files = [REPOSITORY / "python/examples/chat" / name for name in ("agent.py", "app.py", "chat.html")]
    source = re.sub(r"(?m)^ +", "", "".join(file.read_text() for file in files))
    blocks = re.findall(r"^```(?:python|js)\n(.*?)^```$", page, re.DOTALL | re.MULTILINE)
    assert blocks and [block for block in blocks if re.sub(r"(?m)^ +", "", block) not in source] == []


def test_django_tutorial(tmp_path):
    page = (REPOSITORY / "docs/tutorials/django-tasks.md").read_text()
    api = free_address()
    page = page[page.index("## Start a queue") :].replace("127.0.0.1:7181", api)
    page = page.replace("127.0.0.1:8000", free_address())
    page = page.replace("export DJANGO", 'until [ -e "$MW_DATA/dev-login.json" ]; do sleep 0.1; done\nexport DJANGO')
    commands = "".join(re.findall(r"^```sh\n(.*?)^```$", page, re.DOTALL | re.MULTILINE))
    commands = re.sub(r"(?m)^(.*?) +# exits (\d)$", r"code=0; \1 || code=$?; [ $code = \2 ]", commands)
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/mw").symlink_to(find_mw())
    path = os.pathsep.join([str(tmp_path / "bin"), os.path.dirname(sys.executable), os.environ["PATH"]])
    env = {name: value for name, value in os.environ.items() if not name.startswith(("MW_", "DJANGO_"))}
    env |= {"PATH": path, "PYTHONPATH": str(REPOSITORY / "python/src"), "XDG_CONFIG_HOME": str(tmp_path)}
    env |= {"MW_DATA": str(tmp_path / "state"), "MW_DEV_LISTEN": "127.0.0.1:0", "MW_DEV_API_LISTEN": api}
    env["MW_SESSION_TIMEOUT"] = "40s"  # A stall of a busy test machine must not interrupt tasks.
    script = ["bash", "-ec", "trap 'kill $(jobs -p); wait' EXIT\n" + commands]
    done = subprocess.run(script, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=3 * PATIENCE)
    output = done.stdout
    assert done.returncode == 0, output + done.stderr
    assert "waiting" in output and "is not a directory" in output and "Found 1 test" in output
    assert sorted(re.findall(r"(?m)^To: (\w+)", output)) == ["ada", "ada", "bob", "eve"]
