from support import REPOSITORY


def test_progress_is_streamed(mw_worker, monkeypatch):
    monkeypatch.syspath_prepend(REPOSITORY / "python/examples")
    from flask_progress import app, build_report

    mw_worker("flask_progress", "-c1")
    browser = app.test_client()
    short = browser.post("/reports", data={"pages": 1}, follow_redirects=True)
    assert short.text.endswith('event: done\ndata: "1 pages"\n\n')

    location = browser.post("/reports", data={"pages": 10_000}).location
    events = browser.get(location).iter_encoded()
    first, second = next(events), next(events)
    assert first != second and first.startswith(b"event: progress\n") and b" of 10000" in second
    build_report.attach(location.rpartition("/")[2]).cancel()
    assert list(events)[-1] == b'event: failed\ndata: "cancelled"\n\n'
    assert browser.get("/reports/unknown").status_code == 404
