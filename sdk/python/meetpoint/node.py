"""Nodes, and the protocols by which they connect."""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import AsyncIterator, Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from . import _native
from .arrivals import Arrivals, next_of
from .attach import P, check_protocol_arguments, open_protocol, open_streams
from .connection import Connection
from .errors import ArgumentError
from .events import Event, Peer, event
from .lease import Lease
from .listener import Listener, run_handler, run_protocol
from .logs import Log, LogInfo, Settings, log_info
from .operations import complete
from .passes import FetchPass, backend
from .room_member import RoomMember, name_or_id
from .rooms import Room
from .start import NotStarted, Texts, pairs
from .state import NodeState, node_state
from .streams import LIMIT
from .transport import StreamHandler, StreamPair
from .exiting import leave_when_worker_exits

if TYPE_CHECKING:
    from ssl import SSLContext

_NOT_STARTED: Any = NotStarted("node")
_OMITTED: Any = object()


class Protocol:
    """A protocol of a node, with connections of its own. The node accepts it for as long as this object exists."""

    def __init__(self, native: _native.Endpoint) -> None:
        self._endpoint = native
        self._connections = native.connections()

    async def connect(self, peer: str | RoomMember, *, timeout: float | None = None) -> Connection:
        """Connects to a peer that is present: a name, an id, or a member of a room.

        After `timeout` seconds, raises TimedOut, which reports what the call was waiting for.
        """
        return Connection(await self._endpoint.connect(name_or_id(peer), False, timeout))

    async def connect_when_present(self, peer: str, *, timeout: float | None = None) -> Connection:
        """Like `connect`, but waits for the peer to join."""
        return Connection(await self._endpoint.connect(peer, True, timeout))

    async def accept(self) -> Connection | None:
        """Waits for the next connection, or returns None after you have called `leave`.

        Raises NodeEnded with the reason if the node shuts down otherwise.
        """
        connection = await next_of(self._connections)
        return connection and Connection(connection)


class Node(Protocol):
    """A member of a cluster, from `start` to `leave`, or within `async with`.

    `name` and a right to join are enough: `join_token` or `cluster_secret`. What takes several values takes one alone as well. Times
    are seconds. A node without a credential, as with `meetpoint serve --dev`, gets a random name by default.

    `fetch_pass` replaces the name and the credential. It receives the node's ID and returns a pass
    from your backend. It is called at startup, before each pass expires, and for a room that the
    pass does not cover, so keep the event loop running. A call that raises or takes 20 seconds is
    repeated. If the node cannot get its first pass, it raises NoServer, and the message includes
    the last exception from your function.

    The function can be a coroutine function, or a regular one, which runs in a separate thread.
    Give your requests a timeout, because the node stops calling a regular function while 32 of its
    calls are stuck.

    `key` is a key from `new_key`, which the node uses instead of `key_file`.

    A `dormant` node without peers keeps only its connection to the server. A connect by either side wakes it.

    `listen` and `protocol` register services and protocols before peers can see the node. Use the
    methods with the same names to accept from them. `max_streams` limits the concurrent streams
    that a peer can open on one connection. A node that has never called `accept` starts rejecting
    connections 10 seconds after the first one arrives or after its first `listen`, unless
    `queue_connections` is set.

    `max_peers` limits the peers that can be connected at the same time. It defaults to 16,384.
    `receive_budget` and `receive_budget_per_peer` limit the received data that you have not read
    yet, in bytes. They default to 1 GiB and 768 MiB.

    `port_mapping=False` keeps the node from requesting a port from its router. `root_certificates`
    is PEM text that replaces the system's root certificates for verifying the server.

    With `trust_issuer` or `trust_peer`, the node verifies its peers itself, and rejects all others.
    `trust_issuer` takes Ed25519 public keys as PEM text, and `trust_peer` maps names to node IDs.
    `post_quantum` selects the key exchange with peers: "prefer" (the default), "require" or "off".
    """

    def __init__(
        self,
        server: Texts = (),
        *,
        name: str = "",
        fetch_pass: FetchPass | None = None,
        join_token: str | None = None,
        cluster_secret: Texts = (),
        membership: str | None = None,
        cluster: str | None = None,
        key: str | None = None,
        key_file: str | os.PathLike[str] | None = None,
        seed: Texts = (),
        fingerprint: Texts = (),
        capability: Texts = (),
        datacenter: str | None = None,
        rack: str | None = None,
        metadata: Mapping[str, str] | None = None,
        node_addr: str | None = None,
        udp_addr: str | None = None,
        network_type: str | None = None,
        expect_network: str | None = None,
        insecure_http: bool = False,
        start_timeout: float | None = None,
        give_up_after: float | None = None,
        detours: float | None = None,
        proxy: str | None = None,
        relay_only: bool = False,
        dormant: bool = False,
        path_loss_timeout: float | None = None,
        linger: float | None = None,
        datagram_max_age: float | None = None,
        receive_budget: int | None = None,
        receive_budget_per_peer: int | None = None,
        listen: Texts = (),
        protocol: Texts = (),
        max_peers: int | None = None,
        max_streams: int | None = None,
        queue_connections: bool | None = None,
        port_mapping: bool | None = None,
        root_certificates: Texts = (),
        trust_issuer: Texts = _OMITTED,
        trust_peer: Mapping[str, str] = _OMITTED,
        post_quantum: str | None = None,
    ) -> None:
        given = {setting: value for setting, value in locals().items() if setting not in ("self", "__class__", "fetch_pass")}
        if fetch_pass is not None and not callable(fetch_pass):
            raise ArgumentError("fetch_pass must be a callable that takes a node ID and returns a pass (JWT)")
        self._fetch_pass = fetch_pass
        given = {setting: value for setting, value in given.items() if value is not _OMITTED}
        self._settings = list(pairs(given))
        for setting in ("trust_issuer", "trust_peer"):
            # None or an empty collection would silently turn the verification off.
            if setting in given and setting not in dict(self._settings):
                raise ArgumentError(f"{setting} is empty; omit it to trust the server instead")
        self._name = name
        self._endpoint = self._connections = _NOT_STARTED

    async def start(self) -> Node:
        """Joins the cluster, and returns this node."""
        ask = None if self._fetch_pass is None else backend(self._fetch_pass)
        super().__init__(await _native.start(self._settings, ask))
        leave_when_worker_exits()
        self._name = self._endpoint.name
        return self

    async def leave(self) -> None:
        """Leaves the cluster: sends what was written (`linger`), closes all connections and says goodbye to the server."""
        await self._endpoint.leave()

    async def network_changed(self) -> None:
        """Tells the node that the system has reported another network. It checks its server and its paths at once."""
        await self._endpoint.network_changed()

    async def suspend(self) -> None:
        """Takes the node offline until it is resumed. Its connections last for `path_loss_timeout`."""
        await self._endpoint.suspend()

    async def resume(self) -> None:
        """Lets a suspended node join again and restore the paths of its connections, in the background."""
        await self._endpoint.resume()

    async def __aenter__(self) -> Node:
        return await self.start()

    async def __aexit__(self, kind: object, error: object, trace: object) -> None:
        await self.leave()

    @property
    def name(self) -> str:
        """This node's name. A pass decides it at the start."""
        return self._name

    @property
    def id(self) -> str:
        """This node's key."""
        return self._endpoint.id

    @property
    def cluster(self) -> str:
        """The cluster's name."""
        return self._endpoint.cluster

    @property
    def peers(self) -> list[Peer]:
        """The members that are present, by name, without this node: the first 100 of a larger cluster.

        The list is kept while the node is disconnected, and every change has an event.
        """
        return [Peer(**fields) for fields in json.loads(self._endpoint.peers())]

    @property
    def membership(self) -> str | None:
        """The certificate that lets this node join at a server that is not the cluster's home. It is no secret."""
        return self._endpoint.membership()

    @property
    def limits_reached(self) -> dict[str, int]:
        """How often the node has reached each limit, such as `max_peers`. Others are omitted."""
        return dict(json.loads(self._endpoint.limits_reached()))

    @property
    def undelivered(self) -> list[str]:
        """A text for each connection that has ended before the peer acknowledged all of its streams."""
        return self._endpoint.undelivered()

    def explain(self, peer: str | RoomMember) -> str:
        """Describes why the connection to a peer is direct, is relayed or has failed."""
        return self._endpoint.explain(name_or_id(peer))

    async def dial(
        self, peer: str | RoomMember, service: str, *, timeout: float | None = None, limit: int = LIMIT
    ) -> StreamPair:
        """Opens a stream to a service on an online peer, like `asyncio.open_connection`.

        Returns an `asyncio.StreamReader`, whose buffer limit is `limit` bytes, and an
        `asyncio.StreamWriter`. Raises ConnectionRefused, AccessDenied, Unreachable, NotConnected or
        TimedOut, which are all subclasses of OSError. `timeout` shortens the default of 30 seconds.
        """
        _check_limit(limit)
        stream = await self._endpoint.dial(name_or_id(peer), service, False, timeout)
        return open_streams(stream, service, limit)

    async def dial_when_present(
        self, peer: str | RoomMember, service: str, *, timeout: float | None = None, limit: int = LIMIT
    ) -> StreamPair:
        """Like `dial`, but waits for the peer to come online, indefinitely by default."""
        _check_limit(limit)
        stream = await self._endpoint.dial(name_or_id(peer), service, True, timeout)
        return open_streams(stream, service, limit)

    async def listen(self, service: str, handler: StreamHandler | None = None, *, limit: int = LIMIT) -> Listener:
        """Starts a service that peers can dial, like `asyncio.start_server`.

        `handler(reader, writer)` runs in a new task for each stream. Without a handler, call
        `Listener.accept`. Raises ServiceInUse if the service already has a listener.
        """
        _check_limit(limit)
        if handler is not None and not callable(handler):
            raise ArgumentError(f"invalid handler {handler!r}: must be a callable that takes a reader and a writer")

        serve = None if handler is None else partial(run_handler, handler, service, limit)
        return Listener(self._endpoint.listen(service), service, serve, limit)

    async def create_connection(
        self,
        protocol_factory: Callable[[], P],
        peer: str | RoomMember,
        service: str,
        *,
        timeout: float | None = None,
        ssl: SSLContext | None = None,
        server_hostname: str | None = None,
    ) -> tuple[asyncio.Transport, P]:
        """Like `dial`, but returns a transport and a protocol, as `loop.create_connection` does.

        Streams are always encrypted, so `ssl` is only needed if the peer expects TLS.
        `server_hostname` defaults to the peer's name.
        """
        check_protocol_arguments(protocol_factory, ssl)
        if ssl is None and server_hostname is not None:
            raise ArgumentError("server_hostname can only be used together with ssl")

        stream = await self._endpoint.dial(name_or_id(peer), service, False, timeout)
        hostname = server_hostname or stream.connection().peer_name
        return await open_protocol(stream, service, protocol_factory, ssl, hostname)

    async def create_server(
        self, protocol_factory: Callable[[], asyncio.BaseProtocol], service: str, *, ssl: SSLContext | None = None
    ) -> Listener:
        """Like `listen`, but creates a protocol for each stream, as `loop.create_server` does."""
        check_protocol_arguments(protocol_factory, ssl)

        serve = partial(run_protocol, protocol_factory, service, ssl)
        return Listener(self._endpoint.listen(service), service, serve, LIMIT)

    def protocol(self, name: str) -> Protocol:
        """Another protocol, with connections of its own. End its name with a version, as in `chat/1`.

        Repeated calls with the same name share one registration.
        """
        return Protocol(self._endpoint.protocol(name))

    async def room(self, name: str, metadata: Mapping[str, str] | None = None) -> Room:
        """Enters a room, whose members see each other and this metadata. Raises Refused if the node may not enter."""
        return Room(await complete(self._endpoint.room(name, dict(metadata or {}))))

    async def lease(self, name: str, ttl: float) -> Lease:
        """Takes a lease, and waits until it is free. `ttl` seconds after this node is gone others can have it: 1 to 3,600."""
        return Lease(await self._endpoint.lease(name, ttl, True))

    async def try_lease(self, name: str, ttl: float) -> Lease:
        """Like `lease`, but does not wait: raises LeaseError, which says who holds the lease."""
        return Lease(await self._endpoint.lease(name, ttl, False))

    async def log(self, name: str, settings: Settings | None = None) -> Log:
        """Opens a log, and creates it with these settings if it is new. An existing log keeps its own."""
        return Log(name, await self._endpoint.log(name, settings))

    async def logs(self) -> list[LogInfo]:
        """The state of all logs of the cluster, by name."""
        return [log_info(fields) for fields in json.loads(await self._endpoint.logs())]

    def events(self) -> AsyncIterator[Event]:
        """Yields events that describe the current state, and then new ones up to the final event.

        If the node has already shut down, the final event is still included.
        """
        return Arrivals(self._endpoint.events(), event)

    @property
    def state(self) -> NodeState:
        """The connection to the server, the cluster's network, and the reachability and NAT."""
        return node_state(self._endpoint.state())

    def states(self) -> AsyncIterator[NodeState]:
        """Yields the current state and then each change, up to the one whose `server` is `ended`.

        A slow loop skips to the latest state.
        """
        return Arrivals(self._endpoint.states(), node_state)

    async def wait_until_upgraded(self) -> NodeState:
        """Waits until peers on the internet can connect to this node, and returns that state.

        Raises NodeEnded if the node shuts down first.
        """
        return node_state(await complete(self._endpoint.wait_until_upgraded()))


def _check_limit(limit: int) -> None:
    if limit <= 0:
        raise ArgumentError(f"invalid limit {limit}: must be a positive number of bytes")
