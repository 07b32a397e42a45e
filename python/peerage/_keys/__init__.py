"""Holds the parts from which keys are made: what stands for an argument, and what the parameters of a function are."""
