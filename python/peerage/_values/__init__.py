"""Turns the objects of an application into plain values that can be shared, and back.

native/binding/value.c encodes the plain values themselves.

`shapes.py` handles the classes that a return annotation names. `subclasses.py` and `library_types.py` handle those
that need no annotation. `sameness.py` compares two values. `seams.py` asks the features about rows and other objects
of libraries.
"""
