"""The module that the worker loads: the tasks, with both integrations enabled."""

import tasks

tasks.enable_opentelemetry()
tasks.enable_sentry()
