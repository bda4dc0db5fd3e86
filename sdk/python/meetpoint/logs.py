"""Logs: entries that all nodes of a cluster read in the same order, on the disks of a majority of its servers.

    orders = await cluster.log("orders")
    await orders.append("1 apple")
    async for job in await orders.group("billing"):
        async with job:
            print(job.number, job.payload)

Times are seconds. While the servers are away, calls wait and are repeated; each change counts once.
"""

from __future__ import annotations

import json
from collections import deque
from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from . import _native
from .arrivals import Arrivals
from .errors import ChangeUnknown, Conflict, EntriesMissed, Error, LogError, LogFull, LogUnavailable
from .messages import Payload, payload_bytes

__all__ = [
    "Aside",
    "ChangeUnknown",
    "Conflict",
    "DeadLetter",
    "EntriesMissed",
    "Entry",
    "Group",
    "GroupInfo",
    "GroupSettings",
    "Job",
    "Log",
    "LogError",
    "LogFull",
    "LogInfo",
    "LogUnavailable",
    "Reader",
    "Settings",
]


@dataclass(frozen=True)
class Settings:
    """The settings of a log. By default it keeps all entries."""

    max_age: float | None = None
    """Entries of this age are removed, also if a group has not finished with them."""
    max_bytes: int | None = None
    """Beyond this size the oldest entries are removed. Each entry counts its payload, its key and 32 bytes."""
    refuse_when_full: bool = False
    """At `max_bytes` appends raise LogFull, and nothing is removed for them."""
    compacted: bool = False
    """Only the newest entry of each key is kept. This can't change later."""
    until_read: bool = False
    """An entry is removed when all groups have finished with it. While there is no group, all entries stay."""
    id_window: float = 86_400.0
    """How long the id of an entry is remembered."""


@dataclass(frozen=True)
class GroupSettings:
    """The settings of a group."""

    start: int | None = 0
    """The number at which a new group begins: 0 is the oldest entry, None the next new one."""
    max_failures: int = 5
    """After so many failures an entry becomes a dead letter."""
    retry_delay: float = 1.0
    """The delay after an entry's first failure. It doubles with each further one, up to ten minutes."""
    timeout: float | None = None
    """A job that is not settled in this time has failed. Without it a reader keeps its jobs for as long as it lives."""


@dataclass(frozen=True)
class Entry:
    """An entry of a log."""

    number: int
    """The entry's place in its log, from 1."""
    at: float
    """When it was appended, as `time.time()` of the server."""
    key: str | None
    payload: bytes


@dataclass(frozen=True)
class Job(Entry):
    """An entry that this reader has to work on. Only its first settlement counts, and dropping it without one is a failure.

    `async with job` acknowledges it at the end of the block, unless you have already acknowledged
    it or marked it as failed. If the block raises, the job fails with that reason, and the exception
    propagates. If the task is canceled, the job returns to the group, and no failure is counted.

    A background thread keeps the consumer alive, so blocking the event loop does not lose the job.
    To limit how long a job may take, use a setting such as `GroupSettings(timeout=60)`.
    """

    failures: int
    """How often the group has failed on this entry before."""
    _handle: _native.Job = field(repr=False, compare=False)

    async def ack(self) -> None:
        """Tells the group that the entry is done, and waits until a majority of the servers has stored that."""
        await self._handle.ack()

    async def fail(self, reason: str) -> None:
        """Counts a failure. The entry is given out again after a delay, or becomes a dead letter with this reason after too many."""
        # The text of an exception may have the surrogates that stand for the bytes of a file's name.
        await self._handle.fail(reason.encode(errors="replace").decode())

    async def retry_after(self, delay: float) -> None:
        """Has the entry given out again after a delay, or earlier if another server leads by then. No failure is counted."""
        await self._handle.retry_after(delay)

    async def __aenter__(self) -> Job:
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if error is None:
            await self.ack()
        elif isinstance(error, Exception):
            # The block's own exception says more. Without this settlement the entry is given out again too.
            with suppress(Error):
                await self.fail(f"{type(error).__name__}: {error}")
        else:
            self._handle.give_back()


class Reader(AsyncIterator[Entry]):
    """The entries of a log in their order, for `async for`. A slow reader delays nobody.

    It raises EntriesMissed if retention has overtaken it, and can go on afterwards. It raises
    NodeEnded if the node shuts down without a call to `leave`.
    """

    age: float | None = None
    """None if a majority of the servers was there at the last read. Otherwise the age of the one server's copy that was read."""

    def __init__(self, native: _native.Arrivals) -> None:
        self._batches = Arrivals(native, lambda age, items: (age, items))
        self._items: deque[Any] = deque()

    async def __anext__(self) -> Entry:
        if not self._items:
            self.age, items = await self._batches.__anext__()
            self._items.extend(items)
        if not self._items:
            raise StopAsyncIteration
        item = self._items.popleft()
        if isinstance(item, Exception):
            raise item
        return Entry(*item)

    async def aclose(self) -> None:
        """Reads no more."""
        self._items.clear()
        await self._batches.aclose()


class Group(Arrivals[Job]):
    """One reader of a group, for `async for`: each entry goes to one reader, until one of them acknowledges it.

    The reader leaves its group by `aclose` or at the end of `async with`, as soon as its jobs are settled.
    The loop raises NodeEnded if the node shuts down without a call to `leave`.
    """

    def __init__(self, native: _native.Arrivals) -> None:
        def job(described: Any, handle: _native.Job) -> Job:
            (number, at, key, payload), failures = described
            return Job(number, at, key, payload, failures, handle)

        super().__init__(native, job)

    async def __aenter__(self) -> Group:
        return self

    async def __aexit__(self, kind: object, error: object, trace: object) -> None:
        await self.aclose()


@dataclass(frozen=True)
class DeadLetter:
    """An entry on which a group has failed too often."""

    number: int
    failures: int
    reason: str
    """The reason of the last failure."""


Aside = DeadLetter
"""Deprecated: the former name of DeadLetter."""


@dataclass(frozen=True)
class GroupInfo:
    """The state of a group."""

    name: str
    behind: int
    """The entries that are neither done nor dead letters."""
    aside: int
    """The number of dead letters."""
    missed: int
    """The entries that retention has removed before the group had finished with them."""
    readers: int
    held: int
    """The entries that readers are working on."""
    held_longest: float


@dataclass(frozen=True)
class LogInfo:
    """The state of a log."""

    name: str
    created: float
    settings: Settings
    first: int | None
    """The lowest number that the log still has."""
    last: int
    """The highest number that was given; 0 before the first entry."""
    entries: int
    bytes: int
    groups: Mapping[str, GroupInfo] = field(hash=False)
    age: float | None
    """As `Reader.age`."""


def log_info(fields: Any) -> LogInfo:
    """The state of a log, from its JSON."""
    fields["settings"] = Settings(**fields["settings"])
    fields["groups"] = {group["name"]: GroupInfo(**group) for group in fields["groups"]}
    return LogInfo(**fields)


class Log:
    """One log. Made by `Node.log` and `Cluster.log`. Its calls raise LogError."""

    def __init__(self, name: str, native: _native.Log) -> None:
        self.name = name
        self._native = native

    async def append(
        self, payload: Payload, *, key: str | None = None, id: str | None = None, expect: int | None = None
    ) -> int:
        """Appends up to 1 MiB, and returns the entry's number once a majority of the servers has it on disk.

        In a compacted log the entry replaces the earlier one of its `key`. A further append with the same `id` stores nothing, and gets
        the first one's number. With `expect` this raises Conflict unless the entry gets that number. After ChangeUnknown, NodeEnded or
        a cancellation the entry may be in the log. Concurrent appends have no order among each other.
        """
        return await self._native.append(payload_bytes(payload), key, id, expect)

    async def append_all(self, payloads: Iterable[Payload]) -> list[int]:
        """Appends entries in their order without waiting for each, and returns their numbers.

        It is no transaction: entries of others may come between them, and if it raises, some may be in the log.
        """
        return await self._native.append_all([payload_bytes(payload) for payload in payloads])

    async def read_from(self, number: int = 0, *, follow: bool = True) -> Reader:
        """Reads from this number on; 0 is the oldest entry. At the end it waits for new entries, or stops without `follow`."""
        return Reader(await self._native.read(number, follow))

    async def read_new(self) -> Reader:
        """Reads the entries that are appended from now on."""
        return Reader(await self._native.read(None, True))

    async def group(self, name: str, settings: GroupSettings | None = None, *, prefetch: int = 1) -> Group:
        """Joins a group of readers, and fetches up to `prefetch` entries at a time.

        `settings` replace those of the group, which keeps its place in the log. Without them an existing group keeps its own.
        """
        return Group(await self._native.group(name, settings, prefetch))

    async def info(self) -> LogInfo:
        """The log's length and settings, and how far each group is behind."""
        return log_info(json.loads(await self._native.info()))

    async def configure(self, settings: Settings) -> None:
        """Replaces all settings. `dataclasses.replace` on those of `info` changes single ones."""
        await self._native.configure(settings)

    async def trim_before(self, number: int) -> None:
        """Removes the entries with a lower number. If they are many, that goes on after this has returned."""
        await self._native.trim_before(number)

    async def delete(self) -> None:
        """Deletes the log with its entries and groups."""
        await self._native.delete()

    async def delete_group(self, group: str) -> None:
        """Deletes a group. Its readers raise LogError."""
        await self._native.delete_group(group)

    async def dead_letters(self, group: str) -> list[DeadLetter]:
        """A group's dead letters."""
        return [DeadLetter(*fields) for fields in await self._native.dead_letters(group)]

    async def aside(self, group: str) -> list[DeadLetter]:
        """Deprecated: the former name of dead_letters."""
        return await self.dead_letters(group)

    async def retry(self, group: str, number: int | None) -> None:
        """Gives a dead letter to the group's readers again; with None, all of them."""
        await self._native.retry(group, number)

    async def dismiss(self, group: str, number: int | None) -> None:
        """Counts a dead letter as done; with None, all of them."""
        await self._native.dismiss(group, number)
