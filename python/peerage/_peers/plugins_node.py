"""Says which feature fills each seam of `_node`."""

from .._node import seams


@seams.jobs.filled_by
def _jobs() -> seams.Jobs:
    from .._adapters.frameworks import FrameworkJobs

    return FrameworkJobs()


@seams.frameworks.filled_by
def _frameworks() -> seams.Frameworks:
    from .._adapters.frameworks import WebFrameworks

    return WebFrameworks()


@seams.monitor.filled_by
def _monitor() -> seams.Monitor:
    from .._monitoring.plugin import FleetMonitor

    return FleetMonitor()
