"""Connections to peers."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass

from . import _native
from .arrivals import Arrivals, next_of
from .close_reason import CloseReason
from .operations import complete
from .streams import Data, RecvStream, SendStream, as_bytes


@dataclass(frozen=True)
class PathInfo:
    """The present path to a peer."""

    kind: str
    """`direct`, `relayed` or `detour`."""
    remote: str
    """The source address of the peer's datagrams: its own, or its NAT's."""
    rtt: float
    """The round trip in seconds."""
    elapsed: float
    """Seconds from the connect call to the first verified packet."""


@dataclass(frozen=True)
class ConnectionStats:
    """Statistics for a connection or a dialed stream. The counters start at zero when it opens."""

    rtt: float
    """The current estimate of the round-trip time, in seconds."""
    sent_packets: int
    lost_packets: int
    """The number of sent packets that were lost."""
    sent_bytes: int
    """The number of bytes sent, including QUIC headers."""
    received_bytes: int
    """The number of bytes received, including QUIC headers."""
    dropped_datagrams: int
    """The number of outgoing datagrams that expired or did not fit in the send queue."""
    relay_limit: str | None
    """See `Connection.relay_limit`."""


class Connection:
    """An encrypted connection to one peer, whose key it has proven.

    When nothing refers to it and its streams any more, it sends what was written and closes. As a context manager it does so at
    the end of the block, and closes at once if the block fails.
    """

    def __init__(self, native: _native.Connection) -> None:
        self._native = native
        self._streams = native.streams()
        self._uni_streams = native.uni_streams()
        self._datagrams = native.datagrams()

    @property
    def peer(self) -> str:
        """The id of the peer: the key that it has proven. Give rights to keys and not to names."""
        return self._native.peer

    @property
    def peer_name(self) -> str:
        """The peer's name. Another node may have it later."""
        return self._native.peer_name

    @property
    def peer_owner(self) -> str | None:
        """The user to whom the peer belonged when the connection was opened. The server attests it."""
        return self._native.peer_owner

    @property
    def peer_tags(self) -> list[str]:
        """The peer's tags, attested like `peer_owner`."""
        return self._native.peer_tags

    @property
    def path(self) -> PathInfo:
        """The path that it uses now. It may change while streams go on."""
        return PathInfo(*self._native.path())

    @property
    def relay_limit(self) -> str | None:
        """The server flag that raises the relay's rate limit, or None.

        It is set if that limit has dropped packets in the last 10 seconds.
        """
        return self.stats.relay_limit

    @property
    def stats(self) -> ConnectionStats:
        """A snapshot of the round-trip time and the traffic counters."""
        return ConnectionStats(*self._native.stats())

    def paths(self) -> AsyncIterator[PathInfo]:
        """The path that it uses now, and whenever that changes. They end when there is none any more."""
        return Arrivals(self._native.paths(), PathInfo)

    async def open_bi(self) -> tuple[SendStream, RecvStream]:
        """Opens a stream in both directions. The peer hears of it with the first byte sent."""
        send, recv = await complete(self._native.open_bi())
        return SendStream(send), RecvStream(recv)

    async def open_uni(self) -> SendStream:
        """Opens a stream to the peer. The peer hears of it with the first byte sent."""
        return SendStream(await complete(self._native.open_uni()))

    async def accept_bi(self) -> tuple[SendStream, RecvStream]:
        """The peer's next stream in both directions. Raises ConnectionError once the connection has ended."""
        send, recv = await next_of(self._streams)
        return SendStream(send), RecvStream(recv)

    async def accept_uni(self) -> RecvStream:
        """The peer's next stream to this node. Raises ConnectionError once the connection has ended."""
        return RecvStream(await next_of(self._uni_streams))

    def send_datagram(self, message: Data) -> None:
        """Sends a message of at most `max_datagram_size` bytes, which may be lost."""
        self._native.send_datagram(as_bytes(message))

    async def read_datagram(self) -> bytes:
        """The peer's next datagram. Raises ConnectionError once the connection has ended."""
        message: bytes = await next_of(self._datagrams)
        return message

    @property
    def max_datagram_size(self) -> int | None:
        """The largest datagram in bytes; None if the peer takes none."""
        return self._native.max_datagram_size

    def close(self, code: int = 0, reason: str = "") -> None:
        """Ends it. The peer gets the code and the reason; what is still in flight may be lost (`SendStream.stopped`)."""
        self._native.close(code, reason)

    @property
    def close_reason(self) -> CloseReason | None:
        """Why the connection closed, or None if it is still open."""
        return self._native.close_reason

    @property
    def peer_close(self) -> tuple[int, str] | None:
        """The peer's code and message, if `close_reason` is `CLOSED_BY_PEER`."""
        return self._native.peer_close

    async def closed(self) -> str:
        """Waits for its end, and tells why."""
        return await self._native.closed()

    async def __aenter__(self) -> Connection:
        return self

    async def __aexit__(self, kind: object, error: object, trace: object) -> None:
        if kind is None:
            await self._native.close_gracefully()
        else:
            self.close()
