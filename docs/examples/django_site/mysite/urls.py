"""The URLs of the site."""

from django.urls import path
from shop.articles import article
from shop.views import add_review, show_ratings

urlpatterns = [
    path("article/<int:pk>", article),
    path("ratings", show_ratings),
    path("review/<slug:name>/<int:stars>", add_review),
]
