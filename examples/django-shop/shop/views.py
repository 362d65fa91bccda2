"""The HTTP API."""

from django import forms
from django.db import transaction
from django.db.models import F
from django.http import HttpRequest, JsonResponse
from django.views.decorators.http import require_POST
from raftsman import bind
from raftsman.django import submit_via_outbox

from .jobs import fulfil_order
from .models import Order, Product


class OrderForm(forms.Form):
    sku = forms.CharField(max_length=64)
    quantity = forms.IntegerField(min_value=1, max_value=1_000_000)


@require_POST
@transaction.atomic
def place_order(request: HttpRequest) -> JsonResponse:
    """Stores the order and its job in one transaction, so that either both exist or neither does."""
    form = OrderForm(request.POST)
    if not form.is_valid():
        return JsonResponse({"error": form.errors}, status=400)
    sku, quantity = form.cleaned_data["sku"], form.cleaned_data["quantity"]
    order = Order.objects.create(product_id=sku, quantity=quantity)
    submit_via_outbox(bind(fulfil_order, order_id=order.pk))
    # Stock is reserved last, because all orders of a product wait for the lock on its row.
    if not Product.objects.filter(sku=sku, stock__gte=quantity).update(stock=F("stock") - quantity):
        transaction.set_rollback(True)
        return JsonResponse({"error": f"fewer than {quantity} of {sku} are in stock"}, status=409)
    return JsonResponse({"id": order.pk}, status=201)
