import logging

import mwqueue as mw

logging.getLogger("mwqueue.task").setLevel(logging.WARNING)  # Celery's worker logs no successes either.


@mw.task
def echo(n):
    return n
