"""Says how rows and databases stand in a key."""
