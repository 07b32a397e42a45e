"""Where settings come from: the environment, which the application shares, and env files. `settings.py` lists the
settings and checks their values."""
