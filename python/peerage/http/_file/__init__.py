"""The file of PEER_UPSTREAMS, for a program that never names peerage. `python/_peerage_startup.py` calls this folder.

- `tables.py`: reads the file, and turns each table into the arguments of `upstream`
- `functions.py`: loads each function that the file names, at its first call
- `toml_terms.py`: rewords the errors of `upstream` in TOML's terms
- `applying.py`: makes those calls, again after a fork, and falls back if an edit is wrong
- `joining.py`: lets the program's workers join before their first request
"""
