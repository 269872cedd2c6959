"""A shop on Django, in one file. The argument names what to do: migrate, buy or buy-repaired."""

import os
import sys
from urllib.parse import urlparse

import django
from django.conf import settings
from django.db import connection, models, transaction

url = urlparse(os.environ["DATABASE_URL"])
database = {"HOST": url.hostname, "PORT": url.port, "USER": url.username, "NAME": url.path[1:]}
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **database}})
django.setup()


class Product(models.Model):
    stock = models.IntegerField()

    class Meta:
        app_label = "shop"


class Sale(models.Model):
    product = models.ForeignKey(Product, models.PROTECT)

    class Meta:
        app_label = "shop"


@transaction.atomic
def buy(products: models.QuerySet[Product]) -> None:
    product = products.get(id=1)
    if product.stock > 0:
        product.stock -= 1
        product.save()
        Sale.objects.create(product=product)


match sys.argv[1]:
    case "migrate":
        with connection.schema_editor() as editor:
            editor.create_model(Product)
            editor.create_model(Sale)
    case "buy":  # The mistake: atomic() locks nothing, so two buyers can save the same new stock.
        buy(Product.objects.all())
    case "buy-repaired":
        buy(Product.objects.select_for_update())
    case other:
        sys.exit(f"there is no command {other}")
