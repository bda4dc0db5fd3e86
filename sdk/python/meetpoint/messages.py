"""Messages between the members of a cluster, and their handlers."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from dataclasses import dataclass, field
from typing import Any, Callable, Optional, TypeVar, Union

from . import _native
from .arrivals import Arrivals
from .errors import ArgumentError, Error, Failed
from .streams import Data, as_bytes

T = TypeVar("T")
Payload = Union[str, Data]


def payload_bytes(payload: Payload) -> bytes:
    """A payload as it travels; a text in UTF-8."""
    return payload.encode() if isinstance(payload, str) else as_bytes(payload)


@dataclass(frozen=True)
class Received:
    """A message, a request or a call of another member."""

    from_: str
    """The sender's key, which it has proven."""
    from_name: str
    name: str
    payload: bytes
    kept_number: int | None = None
    """The number of a kept message. If a program crashes just after it has taken one, its successor may get that again, with this number."""
    _reply: Optional[_native.Reply] = field(default=None, repr=False, compare=False)

    def __reduce__(self) -> tuple[Any, ...]:
        """Another process gets what it brings. Only this one can answer."""
        return Received, (self.from_, self.from_name, self.name, self.payload, self.kept_number)

    def answer(self, payload: Payload) -> None:
        """Answers a request. Nothing happens if it is none, if it has an answer, or if nobody waits any more."""
        self._own_reply().answer(payload_bytes(payload))

    def fail(self, reason: str) -> None:
        """Answers a request by an error, which its sender gets as `Failed`."""
        self._own_reply().fail(reason)

    def _own_reply(self) -> _native.Reply:
        if self._reply is None:
            raise ArgumentError("cannot respond to a copy of a request; respond in the process that received it")
        return self._reply


@dataclass(frozen=True)
class Broadcast:
    """The outcome of `Cluster.broadcast`, by the members' names."""

    reached: list[str]
    """The members that have taken the message, or for which it is kept."""
    failed: dict[str, Error]
    """The other members, each with the exception that `send` would have raised."""


@dataclass(frozen=True)
class TopicMessage:
    """A message of a topic."""

    from_: str
    """The key of the member that has published it."""
    payload: bytes


class Subscription(Arrivals[T]):
    """Broadcast items from now on. A slow reader delays nobody: it misses items when it is more than 1,024 behind."""

    def __init__(self, native: _native.Arrivals, make: Callable[..., T], missed: Callable[[], int]) -> None:
        super().__init__(native, make)
        self._missed = missed

    @property
    def missed(self) -> int:
        """How many items this reader has missed so far."""
        return self._missed()


Handler = Callable[[Received], Awaitable[Optional[Payload]]]


async def handle(received: Received, handler: Handler) -> None:
    """Answers by what the handler returns or raises."""
    try:
        received.answer(await handler(received) or b"")
    except Failed as error:
        received.fail(str(error))
    except asyncio.CancelledError:
        received.fail("the handler was cancelled")
        raise
    except Exception as error:
        received.fail(f"{type(error).__name__}: {error}")
        context = {"message": f"unhandled exception in the handler for {received.name!r}", "exception": error}
        asyncio.get_running_loop().call_exception_handler(context)
