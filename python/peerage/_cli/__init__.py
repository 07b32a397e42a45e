"""Implements the command `peerage`.

`cli.py` parses the arguments and has the small commands. Each larger command has its own module, such as `doctor.py`,
`top.py` and `explaining.py`. `redis_values.py` and `django_names.py` implement `peerage migrate`, and `web_server.py`
belongs to `dashboard.py`.
"""
