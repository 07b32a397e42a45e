"""The process around a node: its server, how that server forks and ends it, and the files that outlive it.

    _servers/           one adapter for each server
    _recognition.py     what this process is; `_role.py` decides from that whether it is a worker or a guest
    _autostart.py       the start of a worker without hooks, once `_serving.py` says that it serves
    _exits.py           the end of a worker; `_shutdown.py` says how long it waits
    _stops.py           notices a stop beside open requests; `_fatal_sigterm.py` handles one without a handler
    _forked_child.py    the end of a worker that `multiprocessing` has forked
    _settings_check.py  finds unsafe settings, for which `_refusal.py` halts the server
    _stamps.py          which code has made a result; `_source_digest.py` takes the digest of the application's files
    _import_times.py    from when the modules are, so that the digest notices a later edit
    _probes.py          why another node refuses this process
    _state/             the state directory: the journal and the snapshots, at a node's start and end

`../node.py` uses these modules, and they don't import it. docs/operate/restarts.md is the manual.
"""
