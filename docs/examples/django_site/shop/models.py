"""Products and reviews, with cached ratings."""

# --- models
from django.db import models

from peerage.integrations.django import cached


class Product(models.Model):
    name = models.CharField(max_length=100)

    @cached(ttl="1h", tables=True)
    def rating(self) -> float | None:
        reviews = Review.objects.filter(product=self)
        mean: float | None = reviews.aggregate(mean=models.Avg("stars"))["mean"]
        return mean


class Review(models.Model):
    product = models.ForeignKey(Product, models.CASCADE, related_name="reviews")
    stars = models.IntegerField()


@cached(ttl="1h", tables=True)
def ratings() -> dict[str, float | None]:
    return {product.name: product.rating() for product in Product.objects.all()}
