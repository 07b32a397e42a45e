"""Turns the objects of an application into plain values that can be shared, and back."""
