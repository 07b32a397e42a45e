"""Manages the state directory, whose files let a cache outlive its processes.

    warm_restart.py     restores the cache at a node's start, and saves it at its end. Read it first
    places.py           chooses the directories; `default_directory.py` has the one used without PEER_STATE_DIR
    locked_state.py     finds the saved caches that make a node refuse to start
    links.py            which directory each deployment has last used
    journal_folder.py   the folder of the journal; `snapshot_files.py` has the snapshots
    saved_throttles.py  the quotas and pauses, as a set value and in each host's own files
    roster.py           the folder in which the processes of one directory find each other
    sites.py            which of two applications gets a directory; `default_site.py` decides for the default one
    custody.py          the engine's status of the entries that this node is responsible for
    successors.py       the handoff of a large cache at a reload
    heartbeat_keeper.py keeps the server from killing a worker that waits for the cache
    step_back.py        protects the entries of a worker that its server is about to time out
    early_leave.py      hands off a stopping worker whose requests don't end; `stop_clock.py` says when
    last_worker.py      warns that set values will be lost; `stranded.py` protects those of a guest
    life_signs.py       tells the monitors which workers of this host have died
    stalled_nodes.py    lets a guest find a worker of this host that has stalled
    refusing_nodes.py   warns a guest that the workers of this host refuse

docs/operate/restarts.md is the manual, and docs/dev/JOURNAL.md has the design.
"""
