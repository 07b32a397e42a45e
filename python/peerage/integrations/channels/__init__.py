"""For Django Channels: a channel layer that needs no server.

    CHANNEL_LAYERS = {"default": {"BACKEND": "peerage.integrations.channels.PeerageChannelLayer"}}

Groups then reach the consumers of all workers.
"""

# `layer.py` has the channel layer, and `mailbox.py` the unread messages of one channel. The private modules are the
# layer's parts.

from .layer import PeerageChannelLayer

__all__ = ["PeerageChannelLayer"]
