import os

from celery import Celery


def create_app(env):
    app = Celery(broker=env.get("REDIS_URL"), backend=env.get("REDIS_URL"))
    app.conf.update(task_acks_late=True, broker_pool_limit=32)

    @app.task(name="echo", shared=False)
    def echo(n):
        return n

    return app


app = create_app(os.environ)
