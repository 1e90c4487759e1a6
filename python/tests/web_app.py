"""A web application that uses the client at import, before its server forks."""

import os

import tasks

import mwqueue as mw

# These calls leave idle connections, the client's threads and an unfinished wait.
assert mw.gather(mw.submit_all([tasks.echo.prepare("import")])) == ["import"]
held = tasks.echo.options(hold=True, expire="5m").submit("held")
try:
    held.result(0.05)
except TimeoutError:
    held.status()


def wsgi(environ, start_response):
    user = environ["QUERY_STRING"]
    direct = tasks.echo.submit(user).result()
    (batched,) = mw.gather(mw.submit_all([tasks.echo.prepare(user)]))
    start_response("200 OK", [])
    return [f"{direct} {batched} {os.getpid()}".encode()]


async def asgi(scope, receive, send):
    if scope["type"] == "http":
        handle = await tasks.echo.asubmit(scope["query_string"].decode())
        body = f"{await handle} {tasks.echo.attach(handle.id).result()} {os.getpid()}"
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body", "body": body.encode()})
