"""The parts of write_faults.py: clients that record their calls, the faults, and the history for the checker."""
