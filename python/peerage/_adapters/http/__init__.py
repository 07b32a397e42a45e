"""The exceptions of HTTP clients, and the rules of HTTP that several features share."""
