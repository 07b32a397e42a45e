"""Settings and options.

`settings.py` lists the settings and checks their values. They come from `environment.py` and `env_file.py`.
`options.py` has the options of a cache or function.
"""
