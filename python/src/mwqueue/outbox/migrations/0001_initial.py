"""Creates the outbox table."""

from django.db import migrations, models


class Migration(migrations.Migration):  # type: ignore[misc]
    initial = True
    operations = (
        migrations.CreateModel(
            name="Row",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("task", models.TextField()),
                ("key", models.CharField(max_length=200, db_index=True)),
                ("order_key", models.TextField(default="")),
                ("backend", models.TextField(default="")),
                ("hook_labels", models.JSONField(default=list)),
                ("due_at", models.DateTimeField()),
                ("claim", models.TextField(default="")),
                ("sent_at", models.DateTimeField(null=True)),
                ("prior_holder", models.TextField(default="")),
                ("parked", models.BooleanField(default=False)),
                ("failed", models.BooleanField(default=False)),
                ("error", models.TextField(default="")),
            ],
            options={
                "db_table": "mwqueue_outbox",
                "indexes": [
                    models.Index(
                        fields=["due_at", "id"],
                        condition=models.Q(failed=False, parked=False),
                        name="mwqueue_outbox_due",
                    ),
                    models.Index(fields=["order_key"], condition=models.Q(parked=True), name="mwqueue_outbox_parked"),
                    models.Index(fields=["order_key", "id"], name="mwqueue_outbox_order"),
                ],
            },
        ),
    )
