"""Creates the outbox table."""

import uuid

from django.db import migrations, models
from django.utils import timezone


class Migration(migrations.Migration):
    initial = True

    operations = (
        migrations.CreateModel(
            name="OutboxJob",
            fields=[
                ("id", models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False, serialize=False)),
                ("kind", models.TextField()),
                ("body", models.TextField()),
                ("created_at", models.DateTimeField(default=timezone.now)),
                ("due_at", models.DateTimeField(default=timezone.now, db_index=True)),
                ("rejections", models.PositiveIntegerField(default=0)),
                ("rejected_keys", models.PositiveIntegerField(default=0)),
                ("last_error", models.TextField(blank=True, default="")),
            ],
        ),
    )
