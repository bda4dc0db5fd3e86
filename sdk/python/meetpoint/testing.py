"""An in-process server for testing programs that use Meetpoint."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any
from weakref import WeakSet

from . import _native
from .errors import ArgumentError, StartError
from .node import Node
from .start import require_full_build

__all__ = ["TestServer"]


class TestServer:
    """A server that runs on free loopback ports until `close`, or until the end of a `with` block.

    With `relay_only`, its nodes send all traffic through the relay. `flags` are additional flags
    for `meetpoint serve`. The server has its own threads, so it works with any event loop.
    """

    # Prevents pytest from collecting this class because of its name.
    __test__ = False

    def __init__(self, *, relay_only: bool = False, flags: Sequence[str] = ()) -> None:
        require_full_build("TestServer")
        if isinstance(flags, str):
            raise ArgumentError('flags must be a list, such as ["--relay-rate", "100k"]')

        self._native = _native.TestServer(relay_only, list(flags))
        self._nodes: WeakSet[Node] = WeakSet()

    def node(self, name: str, **settings: object) -> Node:
        """Returns a node that is ready to join. Start it with `async with` or `await node.start()`.

        `settings` are passed to `Node`, and override those of the test server.
        """
        arguments: dict[str, Any] = {**dict(self._native.node_settings(name)), **settings}
        node = Node(**arguments)
        self._nodes.add(node)
        return node

    def disconnect(self, name: str) -> None:
        """Cuts a node off from the server and the relay until you call `reconnect`.

        The node receives `Disconnected`, and its peers receive `PeerLeft`. Direct connections keep
        working. On a relay-only server, the node's connections lose their path and fail.
        """
        self._native.disconnect(name)

    def reconnect(self, name: str) -> None:
        """Lets a disconnected node reach the server again. The node rejoins in the background."""
        self._native.reconnect(name)

    def node_url(self, name: str) -> str:
        """Returns the server URL for a node that you configure yourself, as in a subprocess.

        Each name has its own URL, which is how `disconnect` identifies the node.
        """
        return dict(self._native.node_settings(name))["server"]

    @property
    def url(self) -> str:
        """The base URL of the REST API, `http://127.0.0.1:PORT`. For nodes, use `node_url`."""
        return self._native.url

    @property
    def join_token(self) -> str:
        """The token that nodes use to join."""
        return self._native.join_token

    @property
    def admin_token(self) -> str:
        """The bearer token for the REST API."""
        return self._native.admin_token

    def close(self) -> None:
        """Stops the server, deletes its data, and shuts down the nodes that `node` has returned."""
        # Stopping the relay first keeps nodes from waiting for a disconnected peer.
        self._native.close()

        # The calling thread may already be running an event loop.
        with ThreadPoolExecutor(1) as executor:
            executor.submit(asyncio.run, self._leave_all()).result()

    def __enter__(self) -> TestServer:  # noqa: PYI034 (typing.Self needs Python 3.11)
        return self

    def __exit__(self, kind: object, error: object, trace: object) -> None:
        self.close()

    async def _leave_all(self) -> None:
        async def leave(node: Node) -> None:
            # The test may never have started the node.
            with suppress(StartError):
                await node.leave()

        await asyncio.gather(*map(leave, self._nodes))
