"""The events of a node. `Node.events` gives one object of these classes after the other."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Peer:
    """A member of the cluster that is present."""

    id: str
    name: str
    class_: str | None
    """The peer's network class; None until the server knows it."""
    relayed: bool
    """Whether the node can only be reached through a relay."""


@dataclass(frozen=True)
class Event:
    """The base class of all events."""


@dataclass(frozen=True)
class Joined(Event):
    """The node is a member of the cluster and present."""

    id: str
    cluster: str
    kind: str
    """The cluster's network type."""
    effective: str
    """The effective network that follows from it now."""
    again: bool
    """The node was a member before, and has come back."""
    server: str
    """The server that admitted it, as it was given."""


@dataclass(frozen=True)
class Classified(Event):
    """The server found out how the node can be reached."""

    class_: str
    evidence: str
    observed: str | None
    """The node's observed address: a public one, if there is any."""
    relayed: bool
    """Whether the node can only be reached through a relay."""
    reachability: str = "private_only"
    """How peers outside its network reach it: `private_only`, `hole_punching`, `relay_only` or `public`."""
    public_address: str | None = None


@dataclass(frozen=True)
class ClusterChanged(Event):
    """The cluster's effective network has changed, possibly while this node was disconnected."""

    effective: str


@dataclass(frozen=True)
class Behavior(Event):
    """The node has measured its NAT. On a new network, all properties are unknown again."""

    nat: Mapping[str, Any]


@dataclass(frozen=True)
class PeerJoined(Event):
    """A peer came, or what is known of it changed."""

    peer: Peer


@dataclass(frozen=True)
class PeerLeft(Event):
    """A peer went away."""

    id: str


@dataclass(frozen=True)
class PeerRemoved(Event):
    """An operator removed a peer from the cluster."""

    id: str


@dataclass(frozen=True)
class Disconnected(Event):
    """The node is disconnected from the server, or has failed a check that it passed before.

    It reconnects automatically, and existing paths to peers are not affected.
    """

    code: str | None
    """Why the server has ended the connection, if it said so."""
    hint: str | None
    retry_in: float


@dataclass(frozen=True)
class Rejected(Event):
    """The server rejected the node's credentials, or the node failed a check that it never passed.

    This is the final event.
    """

    code: str
    hint: str


@dataclass(frozen=True)
class GivenUp(Event):
    """No server admitted the node for as long as it was to try. The last event."""

    reason: str


@dataclass(frozen=True)
class TaskFailed(Event):
    """A background task has failed, and the node or member has ended with it. This is a bug in the library. The last event."""

    task: str
    reason: str


@dataclass(frozen=True)
class Left(Event):
    """The node has left. The last event."""


@dataclass(frozen=True)
class Missed(Event):
    """This reader was too slow and has missed so many events: ask `Node.peers` or `Cluster.members`."""

    count: int


def event(name: str, fields: str) -> Event:
    """The event of this name, with its fields as JSON."""
    return made(globals(), name, fields, peer=Peer)


def made(classes: Mapping[str, Any], name: str, fields: str, **parts: type) -> Event:
    """An event of the class with this name. `parts` are the classes of fields that are objects themselves."""
    values = json.loads(fields)
    values.update({part: parts[part](**values[part]) for part in parts.keys() & values.keys()})
    event: Event = classes[name](**values)
    return event
