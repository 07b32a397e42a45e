"""Celery with folders as its broker and its results."""

import tempfile
from pathlib import Path

from celery import Celery
from kombu.transport import filesystem


class WholeMessages(filesystem.Transport):
    """A queue in which a message appears only when it is complete.

    Kombu's own sender creates the file in the queue and then fills it. A worker that reads it in between crashes.
    """

    class Channel(filesystem.Channel):
        def _put(self, queue, payload, **options):
            with tempfile.TemporaryDirectory(dir=Path(self.data_folder_in).parent) as self.data_folder_out:
                super()._put(queue, payload, **options)
                (message,) = Path(self.data_folder_out).iterdir()
                message.rename(Path(self.data_folder_in, message.name))


def application(folder):
    for name in "queue", "results", "control":
        Path(folder, name).mkdir(exist_ok=True)
    app = Celery(broker="filesystem://", backend=f"file://{folder}/results", set_as_current=False)
    app.conf.update(
        broker_transport=f"{__name__}:WholeMessages",
        broker_connection_retry_on_startup=True,
        worker_enable_remote_control=False,
    )
    app.conf.broker_transport_options = {
        "data_folder_in": f"{folder}/queue",
        "control_folder": f"{folder}/control",
        "polling_interval": 0.02,
    }
    return app
