"""Channels, which carry messages between the members of a room."""

from __future__ import annotations

from collections.abc import AsyncIterator, Coroutine
from dataclasses import dataclass
from typing import Any

from . import _native
from .errors import NodeEnded
from .exclusive import ExclusiveIterator, RunningLoops
from .operations import complete
from .room_member import RoomMember, name_or_id
from .streams import Data, as_bytes


@dataclass(frozen=True)
class Message:
    """A message from another member of the room."""

    sender: RoomMember
    """The member that sent it, authenticated by its key."""
    data: str | bytes
    """A `str` if the message was sent as text."""


@dataclass(frozen=True)
class MissedMessages:
    """A report that a member may have missed messages from this node.

    They are not sent again, unless the reason is `unreachable`.
    """

    member: RoomMember
    count: int
    reason: str
    """A stable name, such as `member_left` or `queue_full`."""
    message: str
    """A description for people."""

    def __str__(self) -> str:
        return self.message


class Channel(ExclusiveIterator[Message]):
    """A named channel from `Room.channel`. It keeps the room open and the node running.

    `async for` yields the incoming messages. It stops after you leave the room or the cluster. It
    raises Refused after a removal from the room, and NodeEnded if the node shuts down for another
    reason. Breaking or canceling a loop loses no message. A second concurrent loop over the same
    channel name raises ArgumentError.
    """

    def __init__(self, native: _native.Channel, name: str, loops: RunningLoops) -> None:
        super().__init__(loops, f"the messages of channel {name!r}")
        self._native = native
        self._name = name

    @property
    def name(self) -> str:
        """The name of the channel."""
        return self._name

    def send(self, member: RoomMember | str, data: str | Data) -> Coroutine[Any, Any, None]:
        """Sends a message to one member, which you can also specify by its ID or name.

        The call itself queues the message, so canceling does not withdraw it. Awaiting the result
        waits while 4 MiB are queued for the member. If that raises a `meetpoint.Error`, such as
        Refused for a member that has left, nothing was queued. Later failures go to `missed`.
        """
        recipient = name_or_id(member)
        if not isinstance(recipient, str):
            raise TypeError(f"member must be a RoomMember or a str, not {type(member).__name__}")

        return self._enqueue(recipient, data)

    def broadcast(self, data: str | Data) -> Coroutine[Any, Any, None]:
        """Like `send`, but for all other members.

        This only waits for the fastest member, and never fails because of a single one.
        """
        return self._enqueue(None, data)

    async def receive(self) -> Message:
        """Waits for the next message. Concurrent calls share the messages. This is cancel safe.

        After the last message, this raises NodeEnded if the node has left the room or has shut
        down, and Refused if it was removed from the room.
        """
        sender, data = await complete(self._native.receive())
        return Message(RoomMember(*sender), data)

    def missed(self) -> AsyncIterator[MissedMessages]:
        """Yields reports about undelivered messages, until this node is no longer in the room.

        As with the messages, only one loop can run at a time.
        """
        return _Reports(self._native, self._name, self._loops)

    def gaps(self) -> AsyncIterator[RoomMember]:
        """Yields the members from which this node may have missed reliable messages.

        This includes each member that leaves. A gap is reported after you have read the messages
        before it. As with the messages, only one loop can run at a time.
        """
        return _Gaps(self._native, self._name, self._loops)

    async def flush(self) -> list[RoomMember]:
        """Waits until the reliable messages sent so far have been delivered. This is cancel safe.

        Returns the members that have missed any since the previous flush, are disconnected, have
        not opened the channel, or have made no progress for ten seconds. You do not need to flush
        before leaving or exiting.
        """
        return [RoomMember(*fields) for fields in await complete(self._native.flush())]

    async def __anext__(self) -> Message:
        try:
            return await self.receive()
        except NodeEnded as error:
            if error._is_unexpected:
                raise
            raise StopAsyncIteration from None

    def _enqueue(self, to: str | None, data: str | Data) -> Coroutine[Any, Any, None]:
        if isinstance(data, str):
            return complete(self._native.send_text(to, data))
        return complete(self._native.send_bytes(to, as_bytes(data)))


class _Gaps(ExclusiveIterator[RoomMember]):
    def __init__(self, native: _native.Channel, name: str, loops: RunningLoops) -> None:
        super().__init__(loops, f"the gaps of channel {name!r}")
        self._native = native

    async def __anext__(self) -> RoomMember:
        member = await complete(self._native.next_gap())
        if member is None:
            raise StopAsyncIteration
        return RoomMember(*member)


class _Reports(ExclusiveIterator[MissedMessages]):
    def __init__(self, native: _native.Channel, name: str, loops: RunningLoops) -> None:
        super().__init__(loops, f"the reports of channel {name!r}")
        self._native = native

    async def __anext__(self) -> MissedMessages:
        report = await complete(self._native.missed())
        if report is None:
            raise StopAsyncIteration

        member, count, reason, message = report
        return MissedMessages(RoomMember(*member), count, reason, message)
