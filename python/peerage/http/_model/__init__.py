"""The records and rules that all other folders share. Nothing here does I/O.

- `calls.py`: the interface that a hook gives to one request of its library
- `bodies.py`: the interface that a hook gives to the body of the upstream's response
- `routes.py`: what a connection adds below HTTP, such as a proxy or a client certificate
- `signing_keys.py`: recognizes a set of JSON Web Keys
- `cookies.py`: names the cookies that keep a response from being shared
- `views.py`: what the user's functions see of a request or response
- `content_codings.py` and `event_streams.py`: decode a body for those views
"""
