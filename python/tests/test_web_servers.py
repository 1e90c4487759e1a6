"""Real web servers in their common worker models. MW_TEST_WEB_SERVERS is the environment that has them."""

import contextlib
import http.client
import os
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import PATIENCE, REPOSITORY, eventually

PREFIX = os.environ.get("MW_TEST_WEB_SERVERS", sys.prefix)
UWSGI = "uwsgi --http-socket fd://{fd} --home {prefix} --need-app --module web_app:wsgi --processes 2"
GUNICORN = "gunicorn --bind fd://{fd} --workers 2 --timeout 120"
SERVERS = {
    "uwsgi-prefork": f"{UWSGI} --master",
    "uwsgi-threads": f"{UWSGI} --master --threads 4",
    "uwsgi-no-master": UWSGI,
    "uwsgi-lazy": f"{UWSGI} --master --lazy-apps",
    "uwsgi-gevent": f"{UWSGI} --master --gevent 4 --gevent-monkey-patch",
    "gunicorn-sync": f"{GUNICORN} --preload web_app:wsgi",
    "gunicorn-threads": f"{GUNICORN} --preload --threads 4 web_app:wsgi",
    "gunicorn-gevent": f"{GUNICORN} -k gevent web_app:wsgi",
    "gunicorn-gevent-preload": f"{GUNICORN} --preload -k gevent web_app:wsgi",
    "gunicorn-gevent-patched": f"python -m gevent.monkey --module {GUNICORN} --preload -k gevent web_app:wsgi",
    "gunicorn-uvicorn": f"{GUNICORN} --preload -k uvicorn.workers.UvicornWorker web_app:asgi",
    "uvicorn": "uvicorn --fd {fd} --workers 2 --timeout-worker-healthcheck 120 web_app:asgi",
}


@contextlib.contextmanager
def serve(command, directory):
    env = {**os.environ, "HOME": str(directory), "PYTHONPATH": f"{REPOSITORY}/python/src:{REPOSITORY}/python/tests"}
    with socket.create_server(("127.0.0.1", 0)) as listener:
        program, *flags = (word.format(fd=listener.fileno(), prefix=PREFIX) for word in command.split())
        port, argv = listener.getsockname()[1], [f"{PREFIX}/bin/{program}", *flags]
        server = subprocess.Popen(argv, env=env, cwd=directory, pass_fds=[listener.fileno()], process_group=0)
    try:
        yield port
    finally:
        os.killpg(server.pid, signal.SIGKILL)
        server.wait()


@pytest.mark.parametrize("name", SERVERS)
def test_each_request_receives_its_own_result(name, cluster, tmp_path):
    def visit(user):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
            connection.request("GET", f"/?{user}")
            *results, pid = connection.getresponse().read().decode().split()
        assert results == [str(user)] * 2
        return pid

    def both_processes_have_served():
        pids.update(users.map(visit, range(24)))  # One process may accept a whole round.
        return len(pids) == 2

    pids = set()
    with serve(SERVERS[name], tmp_path) as port, ThreadPoolExecutor(8) as users:
        eventually(both_processes_have_served)
