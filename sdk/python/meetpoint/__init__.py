"""Meetpoint: join a cluster, and talk to its members directly.

    async with Node("http://127.0.0.1:8080", name="alice", join_token=token) as alice:
        reader, writer = await alice.dial("bob", "echo")

Cancelling a task that waits here cancels what it waits for, and loses no data: a connection, a stream, a message or bytes that
had arrived are there for the next call, and what was given to `SendStream.write` is sent.
"""

from __future__ import annotations

from . import _native
from .channels import Channel, Message, MissedMessages
from .close_reason import CloseReason
from .cluster import Cluster
from .connection import Connection, ConnectionStats, PathInfo
from .errors import (
    AccessDenied,
    ArgumentError,
    BrokenPipe,
    ConnectError,
    ConnectionAborted,
    ConnectionError,
    ConnectionRefused,
    ConnectionReset,
    Error,
    HandshakeError,
    LeaseError,
    NodeEnded,
    NoServer,
    NotConnected,
    ProtocolNotAccepted,
    Refused,
    Rejected,
    ServiceInUse,
    StartError,
    StreamError,
    TimedOut,
    Unreachable,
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
    PeerRemoved,
    TaskFailed,
)

# `Rejected` is the exception of a node that is not admitted.
from .events import Rejected as RejectedEvent
from .lease import Lease
from .listener import Listener
from .node import Node, Protocol
from .passes import new_key
from .rooms import Room, RoomEvent, RoomMember
from .state import NodeState
from .streams import RecvStream, SendStream
from .transport import PeerIdentity

__version__ = _native.VERSION

__all__ = [
    "AccessDenied",
    "ArgumentError",
    "Behavior",
    "BrokenPipe",
    "Channel",
    "Classified",
    "CloseReason",
    "Cluster",
    "ClusterChanged",
    "ConnectError",
    "Connection",
    "ConnectionAborted",
    "ConnectionError",
    "ConnectionRefused",
    "ConnectionReset",
    "ConnectionStats",
    "Disconnected",
    "Error",
    "Event",
    "GivenUp",
    "HandshakeError",
    "Joined",
    "Lease",
    "LeaseError",
    "Left",
    "Listener",
    "Message",
    "Missed",
    "MissedMessages",
    "NoServer",
    "Node",
    "NodeEnded",
    "NodeState",
    "NotConnected",
    "PathInfo",
    "Peer",
    "PeerIdentity",
    "PeerJoined",
    "PeerLeft",
    "PeerRemoved",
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
    "ServiceInUse",
    "StartError",
    "StreamError",
    "TaskFailed",
    "TimedOut",
    "Unreachable",
    "new_key",
]
