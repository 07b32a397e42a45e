"""Applies the PEER_UPSTREAMS file to a program that never imports peerage. `python/_peerage_startup.py` calls this.

- `tables.py`: reads the file, and turns each table into the arguments of `upstream`
- `functions.py`: loads each function that the file names, at its first call
- `toml_terms.py`: rewords the errors of `upstream` in TOML's terms
- `applying.py`: calls `upstream` for each table, again after a fork, and falls back if an edit is invalid
- `joining.py`: lets the program's workers join before their first request
"""
