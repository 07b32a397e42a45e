"""Views that show the ratings, and add a review."""

import os

from django.http import HttpRequest, HttpResponse, HttpResponseBadRequest, JsonResponse
from django.views.decorators.http import require_POST

from .models import Product, Review, ratings


def show_ratings(request: HttpRequest) -> HttpResponse:
    return JsonResponse(ratings(), headers={"Worker": os.getpid()})


@require_POST
def add_review(request: HttpRequest, name: str, stars: int) -> HttpResponse:
    if not 1 <= stars <= 5:
        return HttpResponseBadRequest("Give 1 to 5 stars\n")
    product, _ = Product.objects.get_or_create(name=name)
    Review.objects.create(product=product, stars=stars)  # its commit invalidates the ratings
    return HttpResponse("Thank you\n")
