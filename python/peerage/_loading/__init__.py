"""The rules of a load, written once as a coroutine, and the callers that drive it: threads, greenlets and tasks."""
