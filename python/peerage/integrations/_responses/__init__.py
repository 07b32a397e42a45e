"""The parts of `ResponseCache`: `stored` has a response and its key, `paths` notes which paths have responses, and
`writes` deletes them."""
