"""The outbox table."""

from django.db import models


class Row(models.Model):  # type: ignore[misc]
    """A task that no relay has confirmed yet. Times are on the database's clock, which all relays share."""

    id = models.BigAutoField(primary_key=True)
    task = models.TextField()  # the request of the HTTP API
    key = models.CharField(max_length=200, db_index=True)  # the start of the idempotency key
    order_key = models.TextField(default="")
    backend = models.TextField(default="")  # the alias in TASKS whose client submits the task
    hook_labels = models.JSONField(default=list)
    due_at = models.DateTimeField()
    claim = models.TextField(default="")
    sent_at = models.DateTimeField(null=True)  # the start of a submit that may have taken effect
    prior_holder = models.TextField(default="")  # the task that had the key before that submit
    parked = models.BooleanField(default=False)  # the row waits behind another row with its order key
    failed = models.BooleanField(default=False)
    error = models.TextField(default="")

    class Meta:
        db_table = "mwqueue_outbox"
        indexes = (
            models.Index(
                fields=["due_at", "id"], condition=models.Q(failed=False, parked=False), name="mwqueue_outbox_due"
            ),
            models.Index(fields=["order_key"], condition=models.Q(parked=True), name="mwqueue_outbox_parked"),
            models.Index(fields=["order_key", "id"], name="mwqueue_outbox_order"),
        )
