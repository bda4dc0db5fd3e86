"""The cluster layer as a program uses it, with the server at MEETPOINT_URL, whose token is MEETPOINT_TOKEN."""

from __future__ import annotations

import asyncio
import pickle
import socket
import subprocess
import sys
import unittest
from collections.abc import Awaitable
from typing import TypeVar

from test_meetpoint import STEP_TIMEOUT_S, TOKEN, URL

import meetpoint
from meetpoint.cluster import (
    CallError,
    Cluster,
    Down,
    Expired,
    Failed,
    Late,
    Member,
    NotSent,
    Participant,
    QuorumError,
    QuorumRule,
    Received,
    RequestError,
    RestartError,
    TopicMessage,
    TransactionError,
    Updated,
)

T = TypeVar("T")


def soon(operation: Awaitable[T]) -> Awaitable[T]:
    return asyncio.wait_for(operation, STEP_TIMEOUT_S)


def free_port() -> int:
    with socket.socket() as found:
        found.bind(("127.0.0.1", 0))
        port: int = found.getsockname()[1]
        return port


class Stock(Participant):
    """A participant whose disk fails at the first commit."""

    def __init__(self) -> None:
        self.steps: list[tuple[str, str]] = []

    async def prepare(self, id: str, part: bytes) -> None:
        self.steps.append(("prepare", id))

    async def commit(self, id: str) -> None:
        self.steps.append(("commit", id))
        if len(self.steps) == 2:
            raise OSError("the disk is busy")

    async def abort(self, id: str) -> None:
        self.steps.append(("abort", id))


class Members(unittest.IsolatedAsyncioTestCase):
    """Two members, which have joined by a server."""

    async def asyncSetUp(self) -> None:
        self.alice, self.bob = (Cluster(name, server=URL, join_token=TOKEN) for name in ("alice", "bob"))
        await asyncio.gather(self.alice.start(), self.bob.start())
        while len(self.alice.alive) + len(self.bob.alive) < 4:
            await asyncio.sleep(0.01)

    async def asyncTearDown(self) -> None:
        await asyncio.gather(self.alice.stop(), self.bob.stop())

    async def test_members_are_listed(self) -> None:
        seen = self.alice.watch()
        while not self.alice.has_quorum:
            await soon(seen.__anext__())
        self.assertEqual({member.name for member in self.alice.members if member.state == "alive"}, {"alice", "bob"})
        bob = next(member for member in self.alice.alive if member.name == "bob")
        self.assertEqual(bob.id, self.bob.node.id)
        await self.bob.stop()
        while not isinstance(event := await soon(seen.__anext__()), Down):
            pass
        self.assertIsInstance(event.member, Member)
        self.assertIn(event, {event})
        self.assertEqual((event.member.name, event.reason), ("bob", "graceful_shutdown"))
        for sending in (self.bob.send("alice", "x", b""), self.bob.publish("x", b"")):
            with self.assertRaisesRegex(NotSent, "has left"):
                await sending

    async def test_health_and_metrics(self) -> None:
        self.assertIn('meetpoint_cluster_members{state="alive"} 2', self.alice.metrics())
        self.assertIsInstance(self.alice.health_check(), list)

        host, port = (await self.alice.serve_health("127.0.0.1:0")).split(":")
        reader, writer = await asyncio.open_connection(host, port)
        writer.write(b"GET /metrics HTTP/1.1\r\nHost: member\r\n\r\n")
        self.assertIn(b" 200 ", await soon(reader.readline()))
        writer.close()

    async def test_a_rolling_restart_asks_the_program_to_exit(self) -> None:
        requested = asyncio.ensure_future(self.bob.ending_requested())
        restart = asyncio.ensure_future(self.alice.rolling_restart(patience=1))
        self.assertEqual(await soon(requested), "restart")

        with self.assertRaisesRegex(RestartError, "bob"):
            await soon(restart)

    async def test_routing_strategies_are_selected_by_name(self) -> None:
        for strategy in ("round_robin", "least_connections", "two_choices", "weighted", "locality", "adaptive"):
            self.alice.set_routing_strategy(strategy)
        with self.assertRaisesRegex(ValueError, "round_robin"):
            self.alice.set_routing_strategy("fastest")

    async def test_the_quorum_rule_is_changed(self) -> None:
        seen = self.bob.watch()
        with self.assertRaisesRegex(ValueError, "invalid quorum rule: expected"):
            await self.alice.set_quorum("most")
        with self.assertRaisesRegex(QuorumError, "all work would stop"):
            await self.alice.set_quorum("members 3")
        for rule in ("with bob", "majority"):
            await self.alice.set_quorum(rule)
            while await soon(seen.__anext__()) != QuorumRule(rule=rule, previous=None):
                pass
            self.assertEqual(self.bob.quorum_rule, rule)

    async def test_kept_messages_wait_or_expire(self) -> None:
        seen = self.alice.watch()
        for text in ("first", "first", "second"):
            await self.alice.send("bob", "later", text, keep=3600, id=text)
        later = self.bob.receive("later")
        kept = [await soon(later.__anext__()) for _ in range(2)]
        self.assertEqual([(one.kept_number, one.payload) for one in kept], [(1, b"first"), (2, b"second")])
        with self.assertRaisesRegex(meetpoint.ArgumentError, "keep"):
            await self.alice.send("bob", "later", "x", id="not kept")
        await self.alice.send("carol", "later", "x", keep=0.001)
        while not isinstance(event := await soon(seen.__anext__()), Expired):
            pass
        self.assertEqual(event, Expired("carol", "later", 1))

    async def test_a_broadcast_names_who_has_it(self) -> None:
        news = [member.receive("news").__anext__() for member in (self.alice, self.bob)]
        outcome, _, received = await soon(asyncio.gather(self.alice.broadcast("news", "x"), *news))
        self.assertEqual((outcome.reached, outcome.failed, received.kept_number), (["alice", "bob"], {}, None))
        too_long = await self.alice.broadcast("news", bytes(2 << 20), keep=60)
        self.assertEqual((too_long.reached, list(too_long.failed)), ([], ["alice", "bob"]))
        self.assertIsInstance(too_long.failed["bob"], meetpoint.ArgumentError)

    async def test_messages_and_requests(self) -> None:
        jobs = self.bob.receive("job")
        sending = asyncio.ensure_future(self.alice.send("bob", "job", "a text", priority="high"))
        job = await soon(jobs.__anext__())
        self.assertEqual((job.from_, job.from_name, job.name, job.payload), (self.alice.node.id, "alice", "job", b"a text"))
        await sending
        # Another process may do the job.
        self.assertEqual(pickle.loads(pickle.dumps(job)), job)
        for answer, error in [(lambda job: job.answer(b"done"), None), (lambda job: job.fail("no"), Failed), (None, RequestError)]:
            asking = asyncio.ensure_future(self.alice.request("bob", "job", b"x"))
            job = await soon(jobs.__anext__())
            if answer:
                answer(job)
            del job
            if error:
                with self.assertRaises(error):
                    await asking
            else:
                self.assertEqual(await asking, b"done")
        with self.assertRaisesRegex(NotSent, "nobody"):
            await self.alice.send("nobody", "job", b"")
        with self.assertRaises(meetpoint.ArgumentError):
            self.bob.receive("job")
        for wrong in ({"priority": "urgent"}, {"payload": bytes(17 << 20)}, {"name": ""}):
            with self.assertRaises(meetpoint.ArgumentError):
                await self.alice.send(**{"to": "bob", "name": "job", "payload": b"", **wrong})

    async def test_handlers(self) -> None:
        cancelled = asyncio.Event()
        complaints: list[dict[str, object]] = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: complaints.append(context))

        async def handler(request: Received) -> str | None:
            if request.payload == b"wait":
                try:
                    await asyncio.sleep(STEP_TIMEOUT_S)
                except asyncio.CancelledError:
                    cancelled.set()
                    raise
            if request.payload == b"no":
                raise Failed("not today")
            if request.payload == b"long":
                return "x" * (17 << 20)
            if request.payload == b"cancelled":
                raise asyncio.CancelledError
            return None if request.payload == b"nothing" else str(len(request.payload.decode().split()))

        self.bob.serve("count", handler)
        self.assertEqual(await self.alice.request("bob", "count", "three short words"), b"3")
        self.assertEqual(await self.alice.request("bob", "count", b"nothing"), b"")
        with self.assertRaisesRegex(Failed, "not today"):
            await self.alice.request("bob", "count", b"no")
        with self.assertRaisesRegex(Failed, "cancelled"):
            await self.alice.request("bob", "count", b"cancelled")
        self.assertEqual(complaints, [])
        with self.assertRaisesRegex(Failed, "UnicodeDecodeError: "):
            await self.alice.request("bob", "count", b"\xff")
        self.assertIsInstance(complaints[0]["exception"], UnicodeDecodeError)
        # A thread has no event loop: that of the member handles it.
        await asyncio.to_thread(self.bob.serve, "thread", handler)
        self.assertEqual(await self.alice.request("bob", "thread", "three short words"), b"3")
        # A plain function is a mistake, which both sides hear of.
        self.bob.serve("plain", lambda request: request.payload)
        with self.assertRaisesRegex(Failed, "TypeError: "):
            await self.alice.request("bob", "plain", b"x")
        with self.assertRaisesRegex(Failed, "limit"):
            await self.alice.request("bob", "count", b"long")
        self.assertEqual(len(complaints), 3)
        with self.assertRaises(Late):
            await self.alice.request("bob", "count", b"wait", within=0.1)
        await soon(cancelled.wait())
        cancelled.clear()
        with self.assertRaises(asyncio.TimeoutError):
            await asyncio.wait_for(self.alice.request("bob", "count", b"wait"), 0.1)
        await soon(cancelled.wait())

    async def test_a_cancelled_reader_loses_no_message(self) -> None:
        jobs, numbers = self.bob.receive("job"), []

        async def read() -> None:
            while len(numbers) < 50:
                try:
                    numbers.append(int((await asyncio.wait_for(jobs.__anext__(), 0.001)).payload))
                except asyncio.TimeoutError:
                    pass

        async def send() -> None:
            for number in range(50):
                await self.alice.send("bob", "job", str(number))

        await soon(asyncio.gather(send(), read()))
        self.assertEqual(numbers, list(range(50)))

    async def test_topics_and_shared_state(self) -> None:
        news, changes = await self.bob.subscribe("news"), self.bob.state.watch()
        await self.alice.publish("news", "it rains")
        self.assertEqual(await soon(news.__anext__()), TopicMessage(self.alice.node.id, b"it rains"))
        await self.alice.state.set("version", "2.1")
        self.assertEqual(await soon(changes.__anext__()), ("version", b"2.1"))
        self.assertEqual((self.bob.state.get("version"), self.bob.state.all()), (b"2.1", {"version": b"2.1"}))
        await self.bob.state.delete("version")
        self.assertEqual(await soon(changes.__anext__()), ("version", None))
        self.assertIsNone(self.bob.state.get("version"))
        # A reader that is more than 1,024 behind.
        for number in range(2_000):
            await self.bob.publish("news", str(number))
        await soon(news.__anext__())
        self.assertGreater(news.missed, 0)

    async def test_sessions_and_leaders(self) -> None:
        await self.alice.sessions.put("user 7", "two apples")
        self.assertEqual(await self.bob.sessions.get("user 7"), b"two apples")
        await self.bob.sessions.remove("user 7")
        self.assertIsNone(await self.alice.sessions.get("user 7"))
        with self.assertRaises(meetpoint.ArgumentError):
            await self.alice.sessions.get("")
        async with await self.alice.leader("scheduler") as leader:
            next_leader = asyncio.ensure_future(self.bob.leader("scheduler"))
            with self.assertRaisesRegex(meetpoint.LeaseError, "alice"):
                await self.bob.node.try_lease("scheduler", 10)
        await soon(leader.lost())
        self.assertGreater((await soon(next_leader)).token, leader.token)

    async def test_transactions(self) -> None:
        asyncio.get_running_loop().set_exception_handler(lambda _, context: None)
        stock, till = Stock(), Stock()

        async def refuse(id: str, part: bytes) -> None:
            while not stock.steps:
                await asyncio.sleep(0.01)
            raise Failed(f"no change for {part.decode()}")

        till.prepare = refuse
        await self.bob.participant("stock", stock)
        await self.alice.participant("till", till)
        with self.assertRaisesRegex(TransactionError, "no change for a note"):
            await self.alice.transaction().add("bob", "stock", "1 apple").add("alice", "till", "a note").commit()
        while not stock.steps[1:]:
            await asyncio.sleep(0.01)
        self.assertEqual([step for step, _ in stock.steps], ["prepare", "abort"])
        stock.steps.clear()
        id = await self.alice.transaction(within=STEP_TIMEOUT_S).add("bob", "stock", "1 apple").commit()
        while not stock.steps[2:]:
            await asyncio.sleep(0.01)
        self.assertEqual(stock.steps, [("prepare", id), ("commit", id), ("commit", id)])
        with self.assertRaises(meetpoint.ArgumentError):
            await self.alice.transaction().add("bob", "stock", "").add("bob", "stock", "").commit()

    async def test_description_reaches_other_members(self) -> None:
        seen = self.alice.watch()
        await self.bob.describe(rack="r1", capacity=8, metadata={"role": "worker"})
        await self.bob.describe(processes=3)
        while not isinstance(event := await soon(seen.__anext__()), Updated) or event.member.processes is None:
            pass
        bob = event.member
        self.assertEqual((bob.rack, bob.capacity, bob.processes, bob.metadata["role"]), ("r1", 8, 3, "worker"))

    async def test_services(self) -> None:
        async def search(call: Received) -> bytes:
            if call.payload == b"fail":
                raise Failed("nothing found")
            return b"found " + call.payload

        await self.bob.service("search", search, limit=5)
        # Alice hears of it a moment later.
        while not any(member.metadata.get("services") for member in self.alice.members):
            await asyncio.sleep(0.01)
        self.assertEqual(await self.alice.call("search", "x", key="user 7", repeatable=True), b"found x")
        with self.assertRaisesRegex(Failed, "nothing found"):
            await self.alice.call("search", b"fail")
        with self.assertRaisesRegex(CallError, "nowhere"):
            await self.alice.call("nowhere", b"")


class Alone(unittest.IsolatedAsyncioTestCase):
    """Tests that need no server."""

    async def test_founding_a_cluster(self) -> None:
        port = free_port()
        seed = f"seed1@127.0.0.1:{port}"
        founder = Cluster("seed1", secret="correct horse", host="127.0.0.1", port=port, temporary_data=True)
        async with founder, Cluster("worker1", secret="correct horse", seed=seed) as worker:
            self.assertEqual({member.name for member in worker.alive}, {"seed1", "worker1"})

    def test_warnings_are_printed_by_default(self) -> None:
        program = """
import asyncio, sys
from meetpoint.cluster import Cluster

async def main():
    port = int(sys.argv[1])
    async with Cluster("alone", secret="correct horse", host="127.0.0.1", port=port, temporary_data=True) as member:
        await member.publish("news", "nobody receives this")

asyncio.run(main())
"""
        command = [sys.executable, "-c", program, str(free_port())]
        done = subprocess.run(command, check=True, capture_output=True, timeout=STEP_TIMEOUT_S)
        self.assertIn(b"may not have been delivered", done.stderr)

    async def test_member_start_errors(self) -> None:
        with self.assertRaisesRegex(meetpoint.StartError, "seed1@192.168.1.10:4369"):
            await Cluster("worker1", seed="127.0.0.1").start()
        with self.assertRaisesRegex(meetpoint.StartError, 'invalid port "70000": '):
            await Cluster("worker1", port=70_000).start()
        with self.assertRaisesRegex(meetpoint.StartError, "has not been started"):
            await Cluster("worker1").send("x", "y", b"")


if __name__ == "__main__":
    unittest.main()
