"""The shop's jobs and its schedule. `manage.py raftsman_worker` discovers this module."""

from django.db import transaction
from django.utils import timezone
from raftsman.django import get_tracker

from .models import Order, Shipment

tracker = get_tracker()


@tracker.job("order.fulfil", max_retries=20, retry_delay=1, retry_delay_max=60, run_timeout=120)
def fulfil_order(order_id: int) -> None:
    """Ships an order. The job runs again if its worker dies after the commit, so it must be idempotent."""
    with transaction.atomic():
        # Only one execution can change the row from unfulfilled to fulfilled.
        if Order.objects.filter(pk=order_id, fulfilled_at=None).update(fulfilled_at=timezone.now()):
            Shipment.objects.create(order_id=order_id)


@tracker.job("order.count-open", max_retries=3)
def count_open_orders() -> int:
    return Order.objects.filter(fulfilled_at=None).count()


tracker.cron(count_open_orders, "0 0 * * * ?", name="open-orders-report")
