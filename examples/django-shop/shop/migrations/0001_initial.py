"""Creates the shop's tables and its one product."""

from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    operations = (
        migrations.CreateModel(
            name="Product",
            fields=[
                ("sku", models.CharField(primary_key=True, max_length=64, serialize=False)),
                ("stock", models.PositiveIntegerField()),
            ],
        ),
        migrations.CreateModel(
            name="Order",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("product", models.ForeignKey("shop.Product", on_delete=models.PROTECT)),
                ("quantity", models.PositiveIntegerField()),
                ("fulfilled_at", models.DateTimeField(null=True)),
            ],
        ),
        migrations.CreateModel(
            name="Shipment",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("order", models.ForeignKey("shop.Order", on_delete=models.PROTECT)),
            ],
        ),
        migrations.RunSQL("insert into shop_product (sku, stock) values ('paddle', 100000)", migrations.RunSQL.noop),
    )
