"""The members of a cluster, and what happens to them. `Cluster.watch` gives one event after the other."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from .events import Event, Missed, Rejected, TaskFailed, made

__all__ = [
    "Down",
    "Expired",
    "FoundedAnew",
    "Healed",
    "Hotspot",
    "Member",
    "Missed",
    "NameTaken",
    "Partition",
    "Quorum",
    "QuorumRule",
    "Recovered",
    "Rejected",
    "Suspected",
    "TaskFailed",
    "Trusted",
    "Up",
    "Updated",
]


@dataclass(frozen=True)
class Member:
    """A member of the cluster, as this one knows it."""

    id: str
    """The member's key."""
    name: str
    state: str
    """`joining`, `alive`, `suspect`, `dead` or `left`."""
    address: str | None
    """The source address of the member's datagrams, as long as there is a connection to it."""
    uptime: float
    """Seconds since its process started."""
    datacenter: str | None
    rack: str | None
    capacity: int | None
    processes: int | None
    metadata: Mapping[str, str] = field(hash=False)


@dataclass(frozen=True)
class MemberEvent(Event):
    """Something has happened to a member."""

    member: Member


@dataclass(frozen=True)
class Up(MemberEvent):
    """A member is there."""

    returned: bool
    """A member of this name was there before."""


class Suspected(MemberEvent):
    """A member does not answer. `Trusted`, `Down` or `Partition` follows."""


class Trusted(MemberEvent):
    """A suspected member has answered."""


@dataclass(frozen=True)
class Down(MemberEvent):
    """A member is gone."""

    reason: str
    """`heartbeat_timeout`, `graceful_shutdown`, `removed` or `replaced`."""


@dataclass(frozen=True)
class Recovered(MemberEvent):
    """This member has taken over its share of a lost member's work."""

    dead_after: float
    """The seconds from the first suspicion until the member was declared dead."""
    recovered_after: float
    """The seconds from the first suspicion until all sessions had moved."""
    sessions: int
    """The number of sessions that this member has taken over."""


@dataclass(frozen=True)
class Hotspot(Event):
    """One key of a service receives so many calls that other members share them."""

    service: str
    key: str
    """The key, with bytes that are not valid UTF-8 replaced."""
    calls_per_second: int
    members: int
    """The number of members that share the calls."""


class Updated(MemberEvent):
    """A member tells something else of itself."""


@dataclass(frozen=True)
class Partition(Event):
    """The network between this member and many others has failed. There is no `Down` for them."""

    here: int
    """Members on this side, this one included."""
    there: int


class Healed(Event):
    """Most members of the other side are back."""


@dataclass(frozen=True)
class Quorum(Event):
    """This side of the cluster has the quorum, or has lost it."""

    has_quorum: bool


@dataclass(frozen=True)
class QuorumRule(Event):
    """The cluster has another quorum rule."""

    rule: str
    previous: str | None
    """The previous rule, as long as a side needs that too. Another event follows when all members have confirmed the change."""


@dataclass(frozen=True)
class Expired(Event):
    """Messages that this member's name had kept have expired before they were taken."""

    to: str
    """The member for which they were kept."""
    name: str
    count: int


@dataclass(frozen=True)
class NameTaken(Event):
    """A living member that started earlier has this member's name. This one has left again."""

    by: str
    """The id of the one that has the name."""


class FoundedAnew(Event):
    """The founder has come back without its data, and has founded the cluster anew. This member joins that."""


def event(name: str, fields: str) -> Event:
    """The event of this name, with its fields as JSON."""
    return made(globals(), name, fields, member=Member)
