"""A function with a stream, written for mwqueue 1.6.0. Do not adapt it: a recording holds its journal and its items.

internal/testing/upgrade/stream_data_upgrade_test.go records it.
"""

import mwqueue as mw


def chapter(text: str) -> str:
    mw.emit(text)
    return text


@mw.task(handler="python-story", durable=True)
def story() -> str:
    mw.emit("title")
    mw.step("chapter", chapter, "first")
    mw.emit("pause")
    mw.emit(mw.receive("approval"))
    mw.step("chapter", chapter, "second")
    return "told"


if __name__ == "__main__":
    story.options(key="python-story").submit()
