"""The package as a program uses it, with the server at MEETPOINT_URL, whose token is MEETPOINT_TOKEN. tests/scripts/languages starts it."""

from __future__ import annotations

import asyncio
import os
import random
import subprocess
import sys
import unittest
from asyncio import IncompleteReadError
from collections.abc import Awaitable
from pathlib import Path
from typing import Callable

import meetpoint
from meetpoint import Connection, Node, events

URL = os.environ["MEETPOINT_URL"]
TOKEN = os.environ["MEETPOINT_TOKEN"]
# Seconds of a busy machine.
STEP_TIMEOUT_S = 120


def node(name: str, **settings: object) -> Node:
    return Node(URL, name=name, join_token=TOKEN, **settings)


async def insist(operation: Callable[[], Awaitable[object]], chance: random.Random) -> object:
    """The result of an operation that is cancelled again and again, at any moment, and begun anew."""
    while True:
        task = asyncio.ensure_future(operation())
        for _ in range(chance.randrange(4)):
            await asyncio.sleep(0)
        if chance.random() < 0.5:
            await asyncio.sleep(chance.random() / 1000)
        task.cancel()
        try:
            return await task
        except asyncio.CancelledError:
            pass


class Pair(unittest.IsolatedAsyncioTestCase):
    """Two nodes with a connection."""

    async def asyncSetUp(self) -> None:
        self.alice, self.bob = node("alice"), node("bob")
        await asyncio.gather(self.alice.start(), self.bob.start())
        connected = asyncio.gather(self.alice.connect_when_present("bob"), self.bob.accept())
        self.to_bob, self.to_alice = await asyncio.wait_for(connected, STEP_TIMEOUT_S)

    async def asyncTearDown(self) -> None:
        await asyncio.gather(self.alice.leave(), self.bob.leave())

    async def sent(self, data: bytes) -> meetpoint.RecvStream:
        """A stream at Bob's side that has this data and ends."""
        async with await self.to_bob.open_uni() as send:
            await send.write(data)
            await send.finish()
        return await self.to_alice.accept_uni()

    async def test_connection_names_its_peer(self) -> None:
        self.assertEqual((self.to_bob.peer, self.to_bob.peer_name), (self.bob.id, "bob"))
        self.assertEqual((self.to_alice.peer, self.to_alice.peer_name), (self.alice.id, "alice"))
        self.assertEqual(self.to_bob.path.kind, "direct")
        self.assertGreater(self.to_bob.path.rtt, 0)
        self.assertIsNone(self.to_bob.relay_limit)
        self.assertEqual((await self.to_bob.paths().__anext__()).kind, "direct")
        self.assertIn("bob", [peer.name for peer in self.alice.peers])

    async def test_suspended_node_connects_when_resumed(self) -> None:
        async with node("phone", dormant=True, path_loss_timeout=60) as phone:
            await phone.suspend()
            await phone.network_changed()
            connecting = asyncio.ensure_future(phone.connect("bob"))
            done, _ = await asyncio.wait([connecting], timeout=0.2)
            self.assertFalse(done)
            await phone.resume()
            self.assertEqual((await asyncio.wait_for(connecting, STEP_TIMEOUT_S)).peer_name, "bob")

    async def test_receive_budget_limits_unread_data(self) -> None:
        async with node("sensor", receive_budget=64 << 20, receive_budget_per_peer=1 << 20) as sensor:
            to_sensor, from_alice = await asyncio.gather(self.alice.connect("sensor"), sensor.accept())
            data = bytes(3 << 19)
            async with await to_sensor.open_uni() as send:
                writing = asyncio.ensure_future(send.write(data))
                done, _ = await asyncio.wait([writing], timeout=1)
                self.assertFalse(done)

                recv = await from_alice.accept_uni()
                self.assertEqual(await asyncio.wait_for(recv.readexactly(len(data)), STEP_TIMEOUT_S), data)
                await writing
                await send.finish()

    async def test_max_peers_is_enforced_and_counted(self) -> None:
        async with node("hub", max_peers=1) as hub:
            _held = await asyncio.gather(self.alice.connect("hub"), hub.accept())
            self.assertEqual(hub.limits_reached, {})

            with self.assertRaisesRegex(meetpoint.Error, "max_peers"):
                await hub.connect("bob")
            self.assertGreater(hub.limits_reached["max_peers"], 0)

    async def test_streams_that_exceed_the_budget_fail_with_a_reason(self) -> None:
        async with node("small", receive_budget=1 << 20) as small:
            sender, receiver = await asyncio.gather(self.alice.connect("small"), small.accept())
            streams = [await sender.open_uni() for _ in range(5)]
            writes = [stream.write(bytes(4 << 20)) for stream in streams[1:]]
            writing = asyncio.gather(*writes, return_exceptions=True)

            starved = await receiver.accept_uni()
            with self.assertRaises(meetpoint.Error):
                await asyncio.wait_for(starved.read(), STEP_TIMEOUT_S)

            await asyncio.wait_for(writing, STEP_TIMEOUT_S)
            self.assertEqual(receiver.close_reason, meetpoint.CloseReason.OVER_BUDGET)
            self.assertEqual(sender.close_reason, meetpoint.CloseReason.OVER_BUDGET)

    async def test_stream_read_methods(self) -> None:
        recv = await self.sent(b"one\ntwo\nthree and more")
        self.assertEqual(await recv.readline(), b"one\n")
        self.assertEqual(await recv.readexactly(2), b"tw")
        self.assertEqual([line async for line in recv], [b"o\n", b"three and more"])
        self.assertEqual((await recv.read(9), await recv.read(), await recv.readline()), (b"", b"", b""))
        recv = await self.sent(b"a line that is too long\nnext\n")
        with self.assertRaises(ValueError):
            await recv.readline(9)
        self.assertEqual(await recv.readline(9), b"next\n")
        with self.assertRaises(IncompleteReadError) as caught:
            await (await self.sent(b"abc")).readexactly(4)
        self.assertEqual(caught.exception.partial, b"abc")
        with self.assertRaises(ValueError):
            await recv.readexactly(-1)
        for read in (lambda recv: recv.read_to_end(9), lambda recv: recv.readline(9)):
            self.assertEqual(await read(await self.sent(b"12345678\n")), b"12345678\n")
            with self.assertRaises(ValueError):
                await read(await self.sent(b"123456789\n"))

    async def test_read_is_that_of_asyncio(self) -> None:
        send, recv = await self.to_bob.open_bi()
        # Nothing has come, and nothing is asked for.
        self.assertEqual(await asyncio.wait_for(recv.read(0), STEP_TIMEOUT_S), b"")
        await send.finish()
        data = random.Random(3).randbytes(200_000)
        self.assertTrue(await (await self.sent(data)).read() == data)

    async def test_a_stream_that_is_given_up(self) -> None:
        send, recv = await self.to_bob.open_bi()
        await send.write(b"x")
        bob_send, bob_recv = await self.to_alice.accept_bi()
        with self.assertRaises(KeyError):
            async with send:
                raise KeyError
        with self.assertRaisesRegex(meetpoint.StreamError, "reset"):
            await bob_recv.read_to_end()
        await recv.stop(7)
        with self.assertRaisesRegex(meetpoint.StreamError, "7"):
            await bob_send.stopped()
        # More than a stream takes at once, and nobody reads it.
        send = await self.to_bob.open_uni()
        stuck = asyncio.ensure_future(send.write(bytes(5_000_000)))
        await (await self.to_alice.accept_uni()).readexactly(1)
        await send.reset()
        with self.assertRaises(meetpoint.StreamError):
            await asyncio.wait_for(stuck, STEP_TIMEOUT_S)

    async def test_cancelling_loses_nothing(self) -> None:
        chance = random.Random(1)
        data = chance.randbytes(1_000_000)

        async def write() -> None:
            for index in range(20):
                send, _ = await self.to_bob.open_bi()
                await send.write(bytes([index]))
                await send.finish()
            send = await self.to_bob.open_uni()
            for start in range(0, len(data), 10_000):
                writing = asyncio.ensure_future(send.write(data[start : start + 10_000]))
                await asyncio.sleep(0)
                writing.cancel()
            await send.finish()

        async def read() -> tuple[list[int], bytes]:
            order = []
            for _ in range(20):
                _, recv = await insist(self.to_alice.accept_bi, chance)
                order += await insist(recv.read, chance)
            recv = await insist(self.to_alice.accept_uni, chance)
            received = b""
            while piece := await insist(lambda: recv.read(chance.randrange(1, 50_000)), chance):
                received += piece
            return order, received

        _, (order, received) = await asyncio.wait_for(asyncio.gather(write(), read()), STEP_TIMEOUT_S)
        self.assertEqual(order, list(range(20)))
        self.assertTrue(received == data, f"{len(received)} bytes")

    async def test_connections_of_cancelled_tasks_are_kept(self) -> None:
        chance = random.Random(2)
        connections = []

        async def connect() -> None:
            for number in range(10):
                connections.append(await self.alice.connect("bob"))
                async with await connections[-1].open_uni() as send:
                    await send.write(bytes([number]))

        async def accept() -> list[int]:
            numbers: list[int] = []
            while len(numbers) < 10:
                connection = await insist(self.bob.accept, chance)
                numbers += await (await connection.accept_uni()).read()
            return numbers

        _, numbers = await asyncio.wait_for(asyncio.gather(connect(), accept()), STEP_TIMEOUT_S)
        self.assertEqual(sorted(numbers), list(range(10)))

    async def test_datagrams(self) -> None:
        received = asyncio.ensure_future(self.to_alice.read_datagram())
        while not (await asyncio.wait([received], timeout=0.1))[0]:
            # The one before may be lost.
            self.to_bob.send_datagram(b"hello")
        self.assertEqual(received.result(), b"hello")
        with self.assertRaisesRegex(ValueError, "too large"):
            self.to_bob.send_datagram(bytes(2 * self.to_bob.max_datagram_size))

    async def test_a_connection_closes_when_nothing_refers_to_it(self) -> None:
        self.to_bob = None
        self.assertIn("closed", await asyncio.wait_for(self.to_alice.closed(), STEP_TIMEOUT_S))

    async def test_another_protocol(self) -> None:
        with self.assertRaises(meetpoint.ProtocolNotAccepted):
            await self.alice.protocol("chat/1").connect("bob")
        with self.assertRaises(ValueError):
            self.alice.protocol("")
        chat = self.bob.protocol("chat/1")
        accepted = asyncio.ensure_future(chat.accept())
        connection = await self.alice.protocol("chat/1").connect("bob")
        connection.close(5, "enough")
        with self.assertRaisesRegex(ConnectionError, "enough"):
            await (await accepted).accept_bi()
        with self.assertRaises(meetpoint.ConnectionError):
            await connection.open_bi()
        self.assertIn("closed", await connection.closed())

    async def test_the_end_of_a_node(self) -> None:
        seen = self.bob.events()
        self.assertIsInstance(await seen.__anext__(), meetpoint.Joined)
        waiting = asyncio.ensure_future(self.bob.accept())
        await self.bob.leave()
        self.assertIsNone(await asyncio.wait_for(waiting, STEP_TIMEOUT_S))
        self.assertIsInstance([event async for event in seen][-1], events.Left)
        with self.assertRaises(meetpoint.NodeEnded):
            await self.bob.connect("alice")


    async def test_events_go_on_after_a_timeout(self) -> None:
        seen = self.bob.events()
        with self.assertRaises(asyncio.TimeoutError):
            while True:
                await asyncio.wait_for(seen.__anext__(), 0.1)
        await self.alice.leave()

        async def until_alice_left() -> None:
            async for event in seen:
                if event == meetpoint.PeerLeft(self.alice.id):
                    return
            self.fail("the events have ended")

        await asyncio.wait_for(until_alice_left(), STEP_TIMEOUT_S)
        await seen.aclose()
        self.assertEqual([event async for event in seen], [])


class Alone(unittest.IsolatedAsyncioTestCase):
    """Tests that need no peer."""

    def test_the_package(self) -> None:
        self.assertIs(meetpoint.RejectedEvent, events.Rejected)
        self.assertFalse(hasattr(node("alice"), "conect"))

    async def test_node_start_errors(self) -> None:
        for wrong, kind, text in [
            (node("alice", expect_network="no"), meetpoint.StartError, "expect_network: expected one of"),
            (node("no name"), meetpoint.StartError, "node name: "),
            (node("alice", cluster="elsewhere"), meetpoint.Rejected, "unknown_cluster: "),
            (Node("http://127.0.0.1:1", name="alice", start_timeout=0.1), meetpoint.NoServer, "failed to join the cluster: "),
        ]:
            with self.assertRaisesRegex(kind, text) as caught:
                await wrong.start()
            self.assertIs(type(caught.exception), kind)
        with self.assertRaisesRegex(meetpoint.StartError, "has not been started"):
            await node("alice").connect("bob")

    async def test_settings_arrive(self) -> None:
        settings = {"capability": ["print", "scan"], "metadata": {"line": "3"}, "detours": 1.5, "udp_addr": "127.0.0.1:0"}
        async with node("carol", **settings) as carol:
            with self.assertRaises(meetpoint.Refused) as caught:
                await carol.connect("nobody")
            self.assertEqual(caught.exception.code, "peer_offline")

    def ends_well(self, program: str) -> None:
        """The program joins, goes on with these lines, and ends without a goodbye."""
        start = """
import asyncio, os, sys
from meetpoint import Node, StartError
async def main():
    node = await Node(sys.argv[1], name="hasty", join_token=sys.argv[2]).start()
    asyncio.ensure_future(node.accept())
    await asyncio.sleep(0)
asyncio.run(main())
"""
        # Newer Pythons warn of each fork in a process that has threads.
        command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", start + program, URL, TOKEN]
        done = subprocess.run(command, check=False, capture_output=True, timeout=STEP_TIMEOUT_S)
        self.assertEqual((done.returncode, done.stderr), (0, b""))

    def test_log_messages_are_printed_on_request(self) -> None:
        program = """
import asyncio, sys
from meetpoint import Node
asyncio.run(Node(sys.argv[1], name="verbose", join_token=sys.argv[2]).start())
"""
        command = [sys.executable, "-c", program, URL, TOKEN]
        environment = {**os.environ, "MEETPOINT_LOG": "debug"}
        done = subprocess.run(command, check=True, capture_output=True, timeout=STEP_TIMEOUT_S, env=environment)
        self.assertIn(b"control channel opened", done.stderr)

    def test_a_program_that_just_ends(self) -> None:
        self.ends_well("")

    @unittest.skipUnless(hasattr(os, "fork"), "this system has no fork")
    def test_a_program_that_forks(self) -> None:
        self.ends_well("""
if child := os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
try:
    asyncio.run(main())
except StartError as error:
    assert "forked" in str(error)
else:
    sys.exit("a node has started")
""")


WRITE_AND_EXIT = """
import asyncio, sys, meetpoint
async def main():
    global carol
    carol = await meetpoint.Node(sys.argv[1], name="carol", join_token=sys.argv[2]).start()
    send = await (await carol.connect("bob")).open_uni()
    await send.write(bytes(1_000_000))
    await send.finish()
asyncio.run(main())
"""


class LastBytes(Pair):
    async def assert_arrived(self, connection):
        recv = await asyncio.wait_for(connection.accept_uni(), STEP_TIMEOUT_S)
        self.assertEqual(len(await asyncio.wait_for(recv.read(), STEP_TIMEOUT_S)), 1_000_000)

    async def test_they_arrive_after_the_block_of_a_connection(self):
        async with self.to_bob, await self.to_bob.open_uni() as send:
            await send.write(bytes(1_000_000))
        await self.assert_arrived(self.to_alice)
        self.assertEqual(self.alice.undelivered, [])

    async def test_they_arrive_after_the_exit_of_the_process(self):
        subprocess.run([sys.executable, "-c", WRITE_AND_EXIT, URL, TOKEN], check=True, timeout=STEP_TIMEOUT_S)
        await self.assert_arrived(await self.bob.accept())

    async def test_a_stream_that_is_cut_off_is_reported(self):
        send = await self.to_bob.open_uni()
        self.to_bob.close(1, "enough")
        with self.assertRaisesRegex(meetpoint.Error, "enough"):
            await send.write(b"more")
        await self.alice.leave()
        self.assertRegex(self.alice.undelivered[0], "bob may not have received .* enough")


class OwnServer(unittest.TestCase):
    def test_the_state_and_the_serving_loops(self):
        here = Path(__file__).resolve().parent
        binary = Path(os.environ["C_LIBRARY"]).with_name("meetpoint")
        wrapper = here / "../../bindings/tests/with-own-server"
        subprocess.run([wrapper, binary, sys.executable, "-B", here / "test_state.py"], check=True)


if __name__ == "__main__":
    unittest.main()
