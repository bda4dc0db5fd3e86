"""Rooms: presence by a name."""

from __future__ import annotations

from collections.abc import AsyncIterator, Coroutine
from dataclasses import dataclass, field
from typing import Any

from . import _native
from .channels import Channel
from .exclusive import RunningLoops
from .operations import complete
from .room_member import RoomMember

__all__ = ["Room", "RoomEvent", "RoomMember"]


@dataclass(frozen=True)
class RoomEvent:
    """A change of a room's members."""

    joined: bool
    """True if the member is in the room or its description has changed; False if it has left."""
    member: RoomMember
    returned: bool = field(default=False, compare=False)
    """Whether the member that has joined is the same process, back after a short disconnect."""
    may_return: bool = field(default=False, compare=False)
    """Whether the member that has left has only lost its connection, and has two minutes to return."""


class Room(AsyncIterator[RoomEvent]):
    """A room that this node is in, until `leave`, the end of `async with`, or until nothing refers to it.

    `async for` gives the members that were there, then all changes in order. It stops after you
    leave the room or the cluster. It raises Refused if the node may not stay, and NodeEnded if the
    node shuts down for another reason.

    A loop continues where the previous one stopped. If another loop is still running, the new one
    starts with the current members, and both receive every change.
    """

    def __init__(self, native: _native.Room) -> None:
        self._native = native
        self._loops = RunningLoops()

    @property
    def members(self) -> list[RoomMember]:
        """The other members at present, whichever events have been read."""
        return [RoomMember(*fields) for fields in self._native.members()]

    @property
    def is_complete(self) -> bool:
        """Whether `members` contains all members that are online.

        This is False while the node is disconnected, and for up to 40 seconds after a server restart.
        """
        return self._native.is_complete()

    @property
    def order(self) -> int:
        """This node's position in the order of entry.

        Members that entered earlier have a lower `order`, and all members see the same values.
        """
        return self._native.order()

    def __aiter__(self) -> AsyncIterator[RoomEvent]:  # noqa: PYI034 (one iterator per loop)
        return _Events(self._native.events())

    async def __anext__(self) -> RoomEvent:
        return await _event(self._native.next())

    async def next_joined(self) -> RoomMember:
        """Waits for a new member that is still in the room. Raises NodeEnded after leaving."""
        return RoomMember(*await complete(self._native.next_joined()))

    def channel(self, name: str, reliable: bool = True) -> Channel:
        """Opens a channel for messages. Do this soon after entering, because senders wait for it.

        Reliable messages of up to 1 MiB arrive once and in their sender's order, or are reported by
        `Channel.missed`. Unreliable ones are datagrams of up to 1,024 bytes.
        """
        return Channel(self._native.channel(name, reliable), name, self._loops)

    def leave(self) -> None:
        """Leaves the room."""
        self._native.leave()

    async def __aenter__(self) -> Room:  # noqa: PYI034 - Python 3.9 has no Self.
        return self

    async def __aexit__(self, kind: object, error: object, trace: object) -> None:
        self.leave()


class _Events(AsyncIterator[RoomEvent]):
    """One loop over a room, which lasts as long as this object."""

    def __init__(self, native: _native.Arrivals) -> None:
        self._native = native

    # In a coroutine, the traceback of a cancellation would keep `self` alive.
    def __anext__(self) -> Coroutine[Any, Any, RoomEvent]:
        return _event(self._native.next())


async def _event(operation: _native.Operation[Any]) -> RoomEvent:
    event = await complete(operation)
    if event is None:
        raise StopAsyncIteration

    joined, member, returned, may_return = event
    return RoomEvent(joined, RoomMember(*member), returned, may_return)
