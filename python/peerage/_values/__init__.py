"""Turns the arguments and results of an application into plain values that can stand in keys and be shared."""
