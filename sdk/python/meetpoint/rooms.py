"""Rooms: presence by a name."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass, field

from . import _native
from .arrivals import next_of
from .errors import NodeEnded


@dataclass(frozen=True)
class RoomMember:
    """Another node in a room. The server attests `owner` and `tags`; nobody has checked `metadata`."""

    id: str
    name: str
    owner: str | None
    tags: list[str] = field(hash=False)
    metadata: dict[str, str] = field(hash=False)


@dataclass(frozen=True)
class RoomEvent:
    """A change of a room's members."""

    joined: bool
    """True if the member is in the room or its description has changed; False if it has left."""
    member: RoomMember


class Room(AsyncIterator[RoomEvent]):
    """A room that this node is in, until `leave`, the end of `async with`, or until nothing refers to it.

    `async for` gives the members that were there, then all changes in order. It ends when this node leaves
    the room or ends, and raises Refused if the node may not stay.
    """

    def __init__(self, native: _native.Room) -> None:
        self._native = native
        self._events = native.events()
        self._known: set[str] = set()

    @property
    def members(self) -> list[RoomMember]:
        """The other members at present, whichever events have been read."""
        return [RoomMember(*fields) for fields in self._native.members()]

    async def __anext__(self) -> RoomEvent:
        if read := await self._read():
            return read[0]
        raise StopAsyncIteration

    async def next_joined(self) -> RoomMember:
        """Reads events until one names a new member that is still there. Raises NodeEnded at their end."""
        while read := await self._read():
            event, is_new = read
            if is_new and (fields := self._native.member(event.member.id)):
                return RoomMember(*fields)
        raise NodeEnded("this node has left the room or shut down; enter the room again from a running node")

    async def _read(self) -> tuple[RoomEvent, bool] | None:
        """The next event, and whether its member is new to the reader."""
        arrived = await next_of(self._events)
        if arrived is None:
            return None
        event = RoomEvent(arrived[0], RoomMember(*arrived[1]))
        is_new = event.member.id not in self._known
        if event.joined:
            self._known.add(event.member.id)
        else:
            self._known.discard(event.member.id)
        return event, is_new

    def leave(self) -> None:
        """Leaves the room."""
        self._native.leave()

    async def __aenter__(self) -> Room:  # noqa: PYI034 - Python 3.9 has no Self.
        return self

    async def __aexit__(self, kind: object, error: object, trace: object) -> None:
        self.leave()
