"""What applications pass in, made fit to share: signatures, arguments for keys, and values."""
