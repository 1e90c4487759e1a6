"""The app's configuration."""

from django.apps import AppConfig


class OutboxConfig(AppConfig):  # type: ignore[misc]
    name = "mwqueue.outbox"
    label = "mwqueue_outbox"
