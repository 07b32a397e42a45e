"""The parts of `ResponseCache`: `stored` has a response and its key, `paths` notes which paths have responses,
`writes` deletes them, and `uncached` is the short way for routes that store nothing."""
