"""Says which feature fills each seam of `_node`."""
