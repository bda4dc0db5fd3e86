"""The identity of a member of a room."""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(frozen=True)
class RoomMember:
    """Another node in a room. The server attests `owner` and `tags`; nobody has checked `metadata`."""

    id: str
    name: str
    owner: str | None
    tags: list[str] = field(hash=False)
    metadata: dict[str, str] = field(hash=False)
    order: int = field(default=0, compare=False)
    """The member's position in the order of entry. See `Room.order`."""


def name_or_id(peer: str | RoomMember) -> str:
    return peer.id if isinstance(peer, RoomMember) else peer
