"""Products, their orders, and the shipments that fulfil them."""

from django.db import models


class Product(models.Model):
    sku = models.CharField(primary_key=True, max_length=64)
    stock = models.PositiveIntegerField()


class Order(models.Model):
    product = models.ForeignKey(Product, on_delete=models.PROTECT)
    quantity = models.PositiveIntegerField()
    fulfilled_at = models.DateTimeField(null=True)


class Shipment(models.Model):
    order = models.ForeignKey(Order, on_delete=models.PROTECT)
