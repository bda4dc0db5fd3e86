"""Meetpoint: join a cluster, and talk to its members directly.

    async with Node("http://127.0.0.1:8080", name="alice", join_token=token) as alice:
        bob = await alice.connect("bob")
        send, recv = await bob.open_bi()

Cancelling a task that waits here cancels what it waits for, and loses no data: a connection, a stream, a message or bytes that
had arrived are there for the next call, and what was given to `SendStream.write` is sent.
"""

from __future__ import annotations

from . import _native
from .cluster import Cluster
from .connection import Connection, PathInfo
from .errors import (
    ArgumentError,
    ConnectError,
    ConnectionError,
    Error,
    HandshakeError,
    LeaseError,
    NodeEnded,
    NoServer,
    ProtocolNotAccepted,
    Refused,
    Rejected,
    StartError,
    StreamError,
)
from .events import (
    Behavior,
    Classified,
    ClusterChanged,
    Disconnected,
    Event,
    GivenUp,
    Joined,
    Left,
    Missed,
    Peer,
    PeerJoined,
    PeerLeft,
    TaskFailed,
)

# `Rejected` is the exception of a node that is not admitted.
from .events import Rejected as RejectedEvent
from .lease import Lease
from .node import Node, Protocol
from .passes import new_key
from .rooms import Room, RoomEvent, RoomMember
from .streams import RecvStream, SendStream

__version__ = _native.VERSION

__all__ = [
    "ArgumentError",
    "Behavior",
    "Classified",
    "Cluster",
    "ClusterChanged",
    "ConnectError",
    "Connection",
    "ConnectionError",
    "Disconnected",
    "Error",
    "Event",
    "GivenUp",
    "HandshakeError",
    "Joined",
    "Lease",
    "LeaseError",
    "Left",
    "Missed",
    "NoServer",
    "Node",
    "NodeEnded",
    "PathInfo",
    "Peer",
    "PeerJoined",
    "PeerLeft",
    "Protocol",
    "ProtocolNotAccepted",
    "RecvStream",
    "Refused",
    "Rejected",
    "RejectedEvent",
    "Room",
    "RoomEvent",
    "RoomMember",
    "SendStream",
    "StartError",
    "StreamError",
    "TaskFailed",
    "new_key",
]
