"""Serves an ASGI application, such as FastAPI, to peers. Requires the `uvicorn` package."""

from __future__ import annotations

import asyncio
import logging
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from socket import socket
from typing import cast

import uvicorn
from uvicorn.server import HANDLED_SIGNALS

from .listener import Listener
from .node import Node

__all__ = ["Server"]


class Server(uvicorn.Server):
    """A uvicorn server that listens on a service of a node instead of a TCP port.

    Run it with `await server.serve()`. It shuts down gracefully on SIGINT or SIGTERM, when you set
    `should_exit`, or when the node leaves. If the node shuts down for another reason, `serve`
    raises NotConnected after the shutdown. `request.state.peer` is the caller's `PeerIdentity`.

    Unlike with `uvicorn.Server`, SIGTERM does not kill the process after the shutdown. Instead,
    `serve` returns, so that your program can stop its other tasks and its node can leave.
    """

    def __init__(self, node: Node, service: str, config: uvicorn.Config) -> None:
        super().__init__(config)
        self._node = node
        self._service = service
        self._listener: Listener | None = None
        self._serving: asyncio.Task[None] | None = None

    async def serve(self, sockets: list[socket] | None = None) -> None:
        """Serves peers, and also any listening `sockets`, until the server shuts down."""
        try:
            with self._replace_default_signal_actions():
                await super().serve(sockets)
        finally:
            if self._listener is not None:
                self._listener.close()

        if self._serving is not None:
            await self._serving

    async def startup(self, sockets: list[socket] | None = None) -> None:
        # An empty list keeps uvicorn from opening its default TCP port.
        await super().startup(sockets or [])
        if not self.started:
            return

        try:
            self._listener = await self._node.create_server(
                lambda: _Handover(self), self._service, ssl=self.config.ssl
            )
        except Exception:
            await self.shutdown(sockets)
            raise

        self._serving = asyncio.create_task(self._listener.serve_forever())
        self.servers.append(cast(asyncio.Server, self._listener))
        logger = logging.getLogger("uvicorn.error")
        logger.info("Uvicorn running on service %s of node %s", self._service, self._node.name)

    async def on_tick(self, counter: int) -> bool:
        is_serving = self._serving is not None and not self._serving.done()
        return await super().on_tick(counter) or not is_serving

    @contextmanager
    def _replace_default_signal_actions(self) -> Iterator[None]:
        """Keeps the process alive when uvicorn raises a signal again after its shutdown.

        The default action would kill the process before the node has delivered its remaining data.
        Handlers that the program has installed are left in place, and still receive the signal.
        """

        def request_exit(*_: object) -> None:
            self.should_exit = True

        replaced = []
        # Only the main thread may set handlers, and uvicorn ignores signals in other threads.
        if threading.current_thread() is threading.main_thread():
            replaced = [number for number in HANDLED_SIGNALS if signal.getsignal(number) == signal.SIG_DFL]

        for number in replaced:
            signal.signal(number, request_exit)

        try:
            yield
        finally:
            for number in replaced:
                signal.signal(number, signal.SIG_DFL)


class _Handover(asyncio.Protocol):
    """Replaces itself with uvicorn's protocol, which needs the peer's identity for its state."""

    def __init__(self, server: Server) -> None:
        self._server = server

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        server = self._server
        state = {"peer": transport.get_extra_info("peer"), **server.lifespan.state}
        create: Callable[..., asyncio.Protocol] = server.config.http_protocol_class
        protocol = create(config=server.config, server_state=server.server_state, app_state=state)

        transport.set_protocol(protocol)
        protocol.connection_made(transport)
