"""Members of a cluster that know each other, with the words of the crate `meetpoint-cluster`.

    async with Cluster("worker1", secret=secret, seed="seed1@192.168.1.10:4369") as cluster:
        answer = await cluster.request("worker2", "count", "three short words")
"""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import AsyncIterator, Coroutine, Mapping
from functools import partial
from typing import Any

from . import _native
from .arrivals import Arrivals, next_of
from .errors import (
    CallError,
    Failed,
    Late,
    LeaseError,
    MessageRefused,
    NodeEnded,
    NotSent,
    OutcomeUnknown,
    QuorumError,
    RequestError,
    RestartError,
    SendError,
    SessionError,
    TransactionError,
)
from .events import Event
from .lease import Lease
from .logs import Log, LogInfo, Settings
from .members import (
    Down,
    Expired,
    FoundedAnew,
    Healed,
    Hotspot,
    Member,
    Missed,
    NameTaken,
    Partition,
    Quorum,
    QuorumRule,
    Recovered,
    Rejected,
    Suspected,
    TaskFailed,
    Trusted,
    Up,
    Updated,
    event,
)
from .messages import Broadcast, Handler, Payload, Received, Subscription, TopicMessage, handle, payload_bytes
from .node import Node, Protocol
from .start import NotStarted, Texts, pairs, require_full_build
from .transactions import Participant, Transaction, take_part
from .exiting import leave_when_worker_exits

__all__ = [
    "Broadcast",
    "CallError",
    "Cluster",
    "Down",
    "Event",
    "Expired",
    "Failed",
    "FoundedAnew",
    "Healed",
    "Hotspot",
    "Late",
    "Lease",
    "LeaseError",
    "Member",
    "MessageRefused",
    "Missed",
    "NameTaken",
    "NotSent",
    "OutcomeUnknown",
    "Participant",
    "Partition",
    "Quorum",
    "QuorumError",
    "QuorumRule",
    "Received",
    "Recovered",
    "Rejected",
    "RequestError",
    "RestartError",
    "SendError",
    "SessionError",
    "Sessions",
    "SharedState",
    "Subscription",
    "Suspected",
    "TaskFailed",
    "TopicMessage",
    "Transaction",
    "TransactionError",
    "Trusted",
    "Up",
    "Updated",
]

# Seconds that an answer may take.
DEADLINE = 10.0


class Cluster:
    """A member of a cluster, from `start` to `stop`, or within `async with`.

    It joins by any `seed` (NAME@HOST:PORT) or `server` (a URL) that answers. One that names neither, or itself as the first seed,
    founds the cluster, and keeps the registry in the folder `data`. `secret` is that of all members; two while one replaces
    the other, the newer one first.

    `seeds_of` finds the servers in the SRV records of a domain, and `mdns` finds those that announce
    themselves on the LAN. A crashed member is declared dead after `heartbeat_misses` (7) times
    `heartbeat_interval` (1 second), which should be the same on all members.

    If the member shuts down without a call to `stop`, loops over its messages, topics and shared
    state raise NodeEnded. For handlers, that error goes to the event loop's exception handler.
    """

    def __init__(
        self,
        name: str,
        *,
        secret: Texts = (),
        seed: Texts = (),
        server: Texts = (),
        join_token: str | None = None,
        host: str | None = None,
        port: int | None = None,
        data: str | os.PathLike[str] | None = None,
        temporary_data: bool = False,
        key_file: str | os.PathLike[str] | None = None,
        seeds_of: Texts = (),
        mdns: bool = False,
        heartbeat_interval: float | None = None,
        heartbeat_misses: int | None = None,
    ) -> None:
        require_full_build("Cluster")

        given = {key: value for key, value in locals().items() if key not in ("self", "name")}
        self._settings = list(pairs(given))
        self._name = name
        self._native: Any = NotStarted("cluster")
        self._handling: set[asyncio.Task[None]] = set()

    async def start(self) -> Cluster:
        """Founds the cluster or joins it, and returns this member, which then knows the others."""
        self._loop = asyncio.get_running_loop()
        self._native = await _native.start_member(self._name, self._settings)
        leave_when_worker_exits()
        self._node = Node(name=self._name)
        Protocol.__init__(self._node, self._native.node())
        return self

    async def stop(self) -> None:
        """Delivers this member's messages, notifies the other members and shuts down."""
        endpoint = self.node._endpoint
        try:
            await endpoint.flush()
        finally:
            await self._native.stop()

    async def __aenter__(self) -> Cluster:
        return await self.start()

    async def __aexit__(self, kind: object, error: object, trace: object) -> None:
        await self.stop()

    @property
    def name(self) -> str:
        """This member's name."""
        return self._name

    @property
    def node(self) -> Node:
        """The node below, for connections and protocols of the program's own."""
        self._native.node  # noqa: B018 (raises before the start)
        return self._node

    @property
    def members(self) -> list[Member]:
        """All members that are known: this one, the dead, and those who left in the last ten minutes included."""
        return [Member(**fields) for fields in json.loads(self._native.members())]

    @property
    def alive(self) -> list[Member]:
        """The members that answer."""
        return [member for member in self.members if member.state == "alive"]

    @property
    def has_quorum(self) -> bool:
        """This side of the cluster may go on. False at the start, until this member knows the quorum rule."""
        has_quorum: bool = self._native.has_quorum()
        return has_quorum

    @property
    def quorum_rule(self) -> str | None:
        """The rule by which one side of a partition may go on. None until a member or the server has told this one."""
        rule: str | None = self._native.quorum_rule()
        return rule

    async def set_quorum(self, rule: str) -> None:
        """Sets the quorum rule for all members, also for those that start later, and waits until all have confirmed it.

        `rule` is `majority`, `members NUMBER`, `with MEMBER` or `always`. Raises QuorumError.
        """
        await self._native.set_quorum(rule)

    def health_check(self) -> list[str]:
        """Returns a description of each problem that this member sees, or an empty list."""
        problems: list[str] = self._native.health_check()
        return problems

    def metrics(self) -> str:
        """Returns this member's metrics in the text format of Prometheus."""
        metrics: str = self._native.metrics()
        return metrics

    async def serve_health(self, address: str) -> str:
        """Serves `/health` and `/metrics` at `HOST:PORT` in the background, and returns the bound address."""
        bound: str = await self._native.serve_health(address)
        return bound

    async def ending_requested(self) -> str:
        """Waits until another member asks this program to exit, and returns `restart` or `leave`.

        Then call `stop` and exit. A program that does not wait here cannot take part in a rolling restart.
        """
        ending: str = await self._native.ending_requested()
        return ending

    async def rolling_restart(
        self, *, max_unavailable: int = 1, delay: float = 0.0, only: str | None = None, patience: float = 120.0
    ) -> None:
        """Restarts the members in turn, and this one last. Raises RestartError.

        `only` selects members by their metadata, such as `role=worker`. Each member has `patience`
        seconds to return, and the next one is restarted `delay` seconds later.
        """
        await self._native.rolling_restart(max_unavailable, delay, only, patience)

    def set_routing_strategy(self, strategy: str) -> None:
        """Sets how `call` chooses a member.

        The strategies are `adaptive` (the default), `round_robin`, `least_connections`, `two_choices`,
        `weighted` and `locality`.
        """
        self._native.set_routing_strategy(strategy)

    def watch(self) -> AsyncIterator[Event]:
        """The events from now on. They end with this member."""
        return Arrivals(self._native.events(), event)

    async def send(
        self,
        to: str,
        name: str,
        payload: Payload,
        *,
        priority: str = "normal",
        keep: float | None = None,
        id: str | None = None,
    ) -> None:
        """Sends a message to a member, by its name or id, and waits until its program has taken it.

        `priority` is `critical`, `high`, `normal` or `low`. Raises SendError, which says whether it may have been delivered.
        Calls in concurrent tasks, such as those of `asyncio.gather`, can be delivered in any order.

        With `keep` the member may be away: the servers keep the message for up to so many seconds, and this waits only until they have
        stored it. A further kept message with the same member, name and `id` is not stored.
        """
        await self._native.send(to, name, payload_bytes(payload), priority, (keep, id))

    async def broadcast(
        self, name: str, payload: Payload, *, priority: str = "normal", keep: float | None = None, id: str | None = None
    ) -> Broadcast:
        """Sends a message to every living member, this one included, and waits for all of them.

        With `keep` it is also kept for the members that are dead or have left. A member that is not reached raises nothing: see `failed`.
        """
        reached, failed = await self._native.broadcast(name, payload_bytes(payload), priority, (keep, id))
        return Broadcast(reached, dict(failed))

    async def request(
        self, to: str, name: str, payload: Payload, *, priority: str = "normal", within: float = DEADLINE
    ) -> bytes:
        """Asks a member, and waits so many seconds for its answer. Raises SendError or RequestError."""
        answer: bytes = await self._native.request(to, name, payload_bytes(payload), priority, within)
        return answer

    def receive(self, name: str) -> AsyncIterator[Received]:
        """Messages and requests of this name from now on, and those that were kept. Others of a name that nobody takes are refused."""
        return Arrivals(self._native.receive(name), Received)

    def serve(self, name: str, handler: Handler) -> None:
        """Has requests and messages of this name handled, up to 100 at the same time.

        `handler` is a coroutine function that returns the response. If it raises `Failed`, the
        caller receives that error. If it raises any other exception, the caller receives its text,
        and the exception is also reported to the event loop's exception handler. If the caller
        stops waiting, the handler is canceled.
        """
        calls = self._native.serve(name)
        # This may be another thread, or a cell of a notebook that is not run in the loop.
        self._loop.call_soon_threadsafe(self._handle, calls, handler)

    async def service(self, name: str, handler: Handler, *, limit: int = 100) -> None:
        """Offers a service to all members, this one included, with a handler as that of `serve`.

        More than `limit` calls at the same time are refused, and their callers ask another member.
        """
        self._handle(await self._native.service(name, limit), handler)

    async def call(
        self,
        service: str,
        payload: Payload,
        *,
        key: Payload | None = None,
        repeatable: bool = False,
        within: float = DEADLINE,
    ) -> bytes:
        """Calls a service, and gives the answer of one of the members that offer it.

        Calls with the same `key` go to the same member. If it does no harm to handle the call twice, say `repeatable`: then another
        member is asked if one is lost. Raises CallError, SendError or RequestError.
        """
        key_bytes = None if key is None else payload_bytes(key)
        answer: bytes = await self._native.call(service, payload_bytes(payload), key_bytes, repeatable, within)
        return answer

    async def publish(self, topic: str, payload: Payload) -> None:
        """Sends a message to all members whose programs have subscribed to the topic, this one's included.

        This waits while the network is too slow for the messages that were published before.
        """
        await self._native.publish(topic, payload_bytes(payload))

    async def subscribe(self, topic: str) -> Subscription[TopicMessage]:
        """The messages of a topic from now on."""
        arrivals, missed = await self._native.subscribe(topic)
        return Subscription(arrivals, TopicMessage, missed.get)

    @property
    def state(self) -> SharedState:
        """The map that all members share."""
        return SharedState(self._native)

    @property
    def sessions(self) -> Sessions:
        """State that outlives any one member, such as the sessions of users."""
        return Sessions(self._native)

    def transaction(self, *, within: float = DEADLINE) -> Transaction:
        """A transaction: several members do their parts, or none does. It is aborted unless all can within so many seconds."""
        return Transaction(self._native, within)

    async def participant(self, name: str, participant: Participant) -> None:
        """Takes part in transactions under this name. Ends those of an earlier run in the background."""
        steps = await self._native.participant(name, list(await participant.unfinished()))
        self._handle(steps, partial(take_part, participant))

    async def log(self, name: str, settings: Settings | None = None) -> Log:
        """Opens a log, as `Node.log` does."""
        return await self.node.log(name, settings)

    async def logs(self) -> list[LogInfo]:
        """The state of all logs of the cluster, by name."""
        return await self.node.logs()

    async def lease(self, name: str, ttl: float) -> Lease:
        """Takes a lease, as `Node.lease` does."""
        return await self.node.lease(name, ttl)

    async def leader(self, role: str) -> Lease:
        """Waits until this member leads in this role. It does until the lease is lost or released."""
        return Lease(await self._native.leader(role))

    async def describe(
        self,
        *,
        datacenter: str | None = None,
        rack: str | None = None,
        capacity: int | None = None,
        processes: int | None = None,
        metadata: Mapping[str, str] | None = None,
    ) -> None:
        """Changes what this member tells the others of itself, 800 bytes at most. What is None stays as it is."""
        own = None if metadata is None else dict(metadata)
        await self._native.describe(datacenter, rack, capacity, processes, own)

    def _handle(self, calls: _native.Arrivals, handler: Handler) -> None:
        async def take() -> None:
            try:
                while fields := await next_of(calls):
                    begin(Received(*fields))
            except NodeEnded as error:
                self._loop.call_exception_handler({"message": "a handler has stopped", "exception": error})

        def begin(received: Received) -> None:
            task = self._spawn(handle(received, handler))
            # The handler also ends when nobody waits for the answer any more.
            received._own_reply().ended().add_done_callback(lambda _: task.cancel())

        self._spawn(take())

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        # The event loop itself does not keep tasks.
        task = asyncio.ensure_future(work)
        self._handling.add(task)
        task.add_done_callback(self._handling.discard)
        return task


class SharedState:
    """A small map that all members write and all have. The last write of a key wins."""

    def __init__(self, native: _native.Cluster) -> None:
        self._native = native

    def get(self, key: str) -> bytes | None:
        """A value, as this member knows it."""
        return self._native.state_get(key)

    def all(self) -> dict[str, bytes]:
        """All keys with their values."""
        return dict(self._native.state_all())

    async def set(self, key: str, value: Payload) -> None:
        """Writes a value. A member can have written 1 MiB."""
        await self._native.state_set(key, payload_bytes(value))

    async def delete(self, key: str) -> None:
        """Deletes a key."""
        await self._native.state_delete(key)

    def watch(self) -> Subscription[tuple[str, bytes | None]]:
        """Changes from now on, this member's own included: a key, and its value; None if it was deleted."""
        missed = 0

        def change(missed_so_far: int, key: str, value: bytes | None) -> tuple[str, bytes | None]:
            nonlocal missed
            missed = missed_so_far
            return key, value

        return Subscription(self._native.state_changes(), change, lambda: missed)


class Sessions:
    """State that a program keeps for its users. Each state of up to 1 MiB is at two members, and forgotten an hour after its last use."""

    def __init__(self, native: _native.Cluster) -> None:
        self._native = native

    async def get(self, key: str) -> bytes | None:
        """The state that was stored last."""
        return await self._native.session_get(key)

    async def put(self, key: str, state: Payload) -> bool:
        """Stores a state. True if a second member has it too, so that it outlives the loss of one."""
        return await self._native.session_put(key, payload_bytes(state))

    async def remove(self, key: str) -> bool:
        """Ends a session. The result is that of `put`."""
        return await self._native.session_remove(key)
