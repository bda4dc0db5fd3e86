"""Tests dial, listen, their asyncio streams and close reasons.

tests/scripts/languages starts the server, sets the environment and detects tests that hang.
"""

from __future__ import annotations

import asyncio
import errno
import gc
import os
import random
import sys
import unittest
from asyncio import StreamReader, StreamWriter
from collections.abc import Callable
from typing import Any

import meetpoint
from meetpoint import CloseReason, Node
from meetpoint.transport import StreamPair

URL = os.environ["MEETPOINT_URL"]
TOKEN = os.environ["MEETPOINT_TOKEN"]
POLL_INTERVAL_S = 0.01
RECEIVE_BUDGET_BYTES = 1 << 20
# This does not fit in the receiver's buffers, so it stays queued until the receiver reads.
PAYLOAD = random.Random(1).randbytes(3 * RECEIVE_BUDGET_BYTES)

WRITE_AND_EXIT = f"""
import asyncio, atexit, random, sys, meetpoint
async def main():
    _, url, token, kind = sys.argv
    owner = await getattr(meetpoint, kind)(server=url, name="hasty-" + kind, join_token=token).start()
    node = getattr(owner, "node", owner)
    await node.listen("idle", print)
    _, writer = await node.dial("acceptor", "test")
    writer.write(random.Random(1).randbytes({len(PAYLOAD)}))
asyncio.run(main())
atexit.register(print, "exiting", flush=True)
"""


def node(name: str, **settings: Any) -> Node:
    return Node(URL, name=name, join_token=TOKEN, receive_budget_per_peer=RECEIVE_BUDGET_BYTES, **settings)


async def until(condition: Callable[[], object]) -> None:
    while not condition():
        await asyncio.sleep(POLL_INTERVAL_S)


async def echo(reader: StreamReader, writer: StreamWriter) -> None:
    while data := await reader.read(10_000):
        writer.write(data)
        await writer.drain()

    writer.close()


class TwoNodes(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.reported: list[dict[str, Any]] = []
        loop = asyncio.get_running_loop()
        loop.set_debug(False)
        loop.set_exception_handler(lambda _, context: self.reported.append(context))

        self.dialer = node("dialer", capability="print")
        self.acceptor = node("acceptor", queue_connections=True)
        await asyncio.gather(self.dialer.start(), self.acceptor.start())
        self.listener = await self.acceptor.listen("test")

    async def asyncTearDown(self) -> None:
        await asyncio.gather(self.dialer.leave(), self.acceptor.leave())
        self.assertEqual(self.reported, [])

    def keep(self, pair: StreamPair) -> StreamPair:
        """Keeps a stream open for the whole test. A writer closes when it is garbage collected."""
        self.addCleanup(pair[1].close)
        return pair

    async def dial(self, service: str = "test") -> StreamPair:
        return self.keep(await self.dialer.dial_when_present("acceptor", service))

    async def accept(self) -> StreamPair:
        return self.keep(await self.listener.accept())

    async def expect_payload(self, reader: StreamReader) -> None:
        received = await reader.read()
        self.assertTrue(received == PAYLOAD, f"received {len(received)} of {len(PAYLOAD)} bytes")


class Streams(TwoNodes):
    async def test_the_same_code_works_with_tcp_and_meetpoint(self) -> None:
        async def client(reader: StreamReader, writer: StreamWriter) -> None:
            writer.writelines([b"one", bytearray(b" two"), memoryview(b"\n")])
            self.assertEqual(await reader.readline(), b"one two\n")
            self.assertRaises(TypeError, writer.write, "text")
            self.assertRaises(ValueError, writer.transport.set_write_buffer_limits, 1, 2)
            self.assertEqual(writer.transport.get_write_buffer_limits(), (16384, 65536))
            gc.collect()

            writer.write(PAYLOAD)
            writer.write_eof()
            self.assertRaises(RuntimeError, writer.write, b"late")
            await self.expect_payload(reader)

            self.assertFalse(writer.is_closing())
            writer.close()
            await writer.wait_closed()
            with self.assertRaises(ConnectionResetError):
                await writer.drain()

        async with await asyncio.start_server(echo, "127.0.0.1", 0) as server:
            await client(*await asyncio.open_connection(*server.sockets[0].getsockname()))
        async with await self.acceptor.listen("echo", echo):
            await client(*await self.dial("echo"))

    async def test_a_reader_that_falls_behind_blocks_drain(self) -> None:
        _, writer = await self.dial()
        reader, accepted = await self.accept()

        writer.write(PAYLOAD)
        draining = asyncio.ensure_future(writer.drain())
        await until(lambda: draining.done() or not accepted.transport.is_reading())
        self.assertFalse(draining.done())

        writer.close()
        await self.expect_payload(reader)
        await draining
        await writer.wait_closed()
        self.assertEqual(writer.transport.get_write_buffer_size(), 0)

    async def test_close_releases_the_connection_but_keeps_the_identity(self) -> None:
        reader, writer = await self.dial()
        _, accepted = await self.accept()
        self.assertIsNone(writer.get_extra_info("close_reason"))

        accepted.close()
        self.assertEqual(await reader.read(), b"")
        await until(lambda: writer.get_extra_info("close_reason"))

        writer.write(PAYLOAD)
        with self.assertRaises(BrokenPipeError):
            await writer.drain()

        peer = meetpoint.PeerIdentity(self.dialer.id, "dialer", ("print",), None, ())
        self.assertEqual(accepted.get_extra_info("peer"), peer)
        self.assertEqual(accepted.get_extra_info("peername"), ("dialer", "test"))
        self.assertIsInstance(accepted.get_extra_info("path"), meetpoint.PathInfo)
        self.assertEqual(accepted.get_extra_info("socket", "none"), "none")

    async def test_abort_resets_the_peer(self) -> None:
        _, writer = await self.dial()
        reader, _ = await self.accept()

        writer.write(PAYLOAD)
        writer.transport.abort()
        await writer.wait_closed()

        with self.assertRaisesRegex(ConnectionResetError, "aborted") as caught:
            await reader.read()
        self.assertIs(caught.exception.close_reason, CloseReason.CLOSED_BY_PEER)
        self.assertIs(writer.get_extra_info("close_reason"), CloseReason.CLOSED)

    async def test_statistics_and_the_explanation_describe_the_stream(self) -> None:
        _, writer = await self.dial()
        reader, accepted = await self.accept()
        self.assertIn(writer.get_extra_info("path").kind, self.dialer.explain("acceptor"))

        writer.write(PAYLOAD)
        writer.close()
        await asyncio.gather(writer.wait_closed(), self.expect_payload(reader))

        stats = writer.get_extra_info("stats")
        self.assertTrue(stats.sent_bytes > len(PAYLOAD) > stats.received_bytes, stats)
        self.assertGreater(stats.sent_packets, stats.lost_packets)
        self.assertGreater(accepted.get_extra_info("stats").received_bytes, len(PAYLOAD))


class Delivery(TwoNodes):
    async def test_abort_after_close_keeps_drained_data(self) -> None:
        _, writer = await self.dial()
        reader, _ = await self.accept()

        writer.write(b"goodbye")
        writer.close()
        writer.transport.abort()
        self.assertEqual(await reader.read(), b"goodbye")

    async def test_queued_data_arrives_after_exit(self) -> None:
        await self.expect_payload_from_child("Node")

    async def test_queued_data_of_a_cluster_member_arrives_after_exit(self) -> None:
        await self.expect_payload_from_child("Cluster")

    async def expect_payload_from_child(self, kind: str) -> None:
        pipe = asyncio.subprocess.PIPE
        command = [sys.executable, "-c", WRITE_AND_EXIT, URL, TOKEN, kind]
        child = await asyncio.create_subprocess_exec(*command, stdout=pipe, stderr=pipe)
        self.assertEqual(await child.stdout.readline(), b"exiting\n")

        reader, _ = await self.accept()
        await self.expect_payload(reader)

        self.assertEqual(await child.communicate(), (b"", b""))
        self.assertEqual(child.returncode, 0)

    async def test_queued_data_arrives_after_leave(self) -> None:
        _, writer = await self.dial()
        reader, _ = await self.accept()

        writer.write(PAYLOAD)
        await asyncio.gather(self.dialer.leave(), self.expect_payload(reader))
        self.assertEqual(self.dialer.undelivered, [])

    async def test_queued_data_arrives_after_a_cluster_member_stops(self) -> None:
        member = await meetpoint.Cluster("member", server=URL, join_token=TOKEN).start()
        _, writer = self.keep(await member.node.dial("acceptor", "test"))
        reader, _ = await self.accept()

        writer.write(PAYLOAD)
        stopping = asyncio.ensure_future(member.stop())

        # This must time out, because the member cannot stop until its data has been read.
        await asyncio.wait([stopping], timeout=2)
        await asyncio.gather(stopping, self.expect_payload(reader))

    async def test_a_task_that_keeps_writing_does_not_prevent_leaving(self) -> None:
        _, writer = await self.dial()
        reader, _ = await self.accept()

        async def flood() -> None:
            with self.assertRaises(ConnectionAbortedError):
                while True:
                    writer.write(PAYLOAD)
                    await writer.drain()

        await asyncio.gather(flood(), self.dialer.leave(), reader.read())

    async def test_data_that_outlasts_linger_is_reported_on_both_sides(self) -> None:
        async with node("impatient", linger=0.1) as impatient:
            _, writer = self.keep(await impatient.dial("acceptor", "test"))
            reader, _ = await self.accept()
            writer.write(PAYLOAD)

        self.assertIn("linger", impatient.undelivered[0])
        with self.assertRaises(ConnectionError) as caught:
            await reader.read()
        self.assertIs(caught.exception.close_reason, CloseReason.TIMED_OUT)


class Listeners(TwoNodes):
    async def test_close_interrupts_accept_and_releases_the_name(self) -> None:
        with self.assertRaises(OSError) as caught:
            await self.acceptor.listen("test")
        self.assertEqual(caught.exception.errno, errno.EADDRINUSE)

        accepting = asyncio.ensure_future(self.listener.accept())
        await asyncio.sleep(0)
        self.listener.close()
        self.listener = await self.acceptor.listen("test")

        with self.assertRaisesRegex(meetpoint.NotConnected, "listener is closed"):
            await accepting
        with self.assertRaises(asyncio.TimeoutError):
            await asyncio.wait_for(self.listener.accept(), POLL_INTERVAL_S)
        await asyncio.gather(self.dial(), self.accept())

    async def test_a_listener_survives_failing_handlers_until_the_node_leaves(self) -> None:
        listener = await self.acceptor.listen("faulty", lambda reader, writer: 1 / 0)
        for _ in range(2):
            reader, _ = await self.dial("faulty")
            self.assertEqual(await reader.read(), b"")
            self.assertIsInstance(self.reported.pop()["exception"], ZeroDivisionError)

        await asyncio.gather(listener.serve_forever(), self.acceptor.leave())
        self.assertFalse(listener.is_serving())

    async def test_settings_register_names_before_the_node_is_visible(self) -> None:
        dialing = asyncio.ensure_future(self.dialer.dial_when_present("late", "b"))
        late = node("late", listen=["a", "b"], protocol="chat/1", max_streams=300)

        async with late:
            reader, writer = self.keep(await dialing)
            writer.write(b"early\n")
            await late.listen("b", echo)
            self.assertEqual(await reader.readline(), b"early\n")

            connection = await self.dialer.protocol("chat/1").connect("late")
            accepted = await late.protocol("chat/1").accept()
            self.assertEqual(accepted.peer_name, "dialer")
            await asyncio.gather(*(connection.open_bi() for _ in range(300)))


class Errors(TwoNodes):
    async def test_invalid_root_certificates_are_rejected(self) -> None:
        with self.assertRaisesRegex(meetpoint.StartError, "PEM"):
            await node("wary", port_mapping=False, root_certificates="roots.txt").start()

    async def test_dial_raises_the_errors_of_a_socket(self) -> None:
        with self.assertRaises(ConnectionRefusedError) as caught:
            await self.dialer.dial("nobody", "test")
        self.assertIsInstance(caught.exception, meetpoint.Refused)
        self.assertEqual(caught.exception.code, "peer_offline")
        self.assertTrue(caught.exception.is_transient)

        with self.assertRaises(ConnectionRefusedError):
            await self.dialer.dial("acceptor", "other")
        for invalid in ({"service": ""}, {"service": "test", "limit": 0}, {"service": "test", "timeout": -1}):
            with self.assertRaisesRegex(meetpoint.ArgumentError, "invalid"):
                await self.dialer.dial("acceptor", **invalid)

        await self.dialer.leave()
        with self.assertRaises(meetpoint.NotConnected) as caught:
            await self.dial()
        self.assertFalse(caught.exception.is_transient)

    async def test_a_timeout_reports_what_the_call_was_waiting_for(self) -> None:
        with self.assertRaisesRegex(TimeoutError, "waiting for .*online"):
            await self.dialer.dial_when_present("nobody", "test", timeout=0.05)

        await self.dialer.suspend()
        with self.assertRaisesRegex(meetpoint.TimedOut, "waiting for .*resume") as caught:
            await self.dialer.connect("acceptor", timeout=0.05)
        self.assertTrue(caught.exception.is_transient)
        await self.dialer.resume()

    async def test_leaving_is_reported_on_streams_and_connections(self) -> None:
        _, writer = await self.dial()
        reader, _ = await self.accept()
        opened, accepted = await asyncio.gather(self.dialer.connect("acceptor"), self.acceptor.accept())
        send, recv = await accepted.open_bi()
        self.assertIsNone(opened.close_reason)

        await self.acceptor.leave()
        writer.write(PAYLOAD)

        for reason, calls in [
            (CloseReason.PEER_LEFT, [writer.drain, opened.accept_bi, opened.read_datagram]),
            (CloseReason.NODE_ENDED, [reader.read, accepted.open_uni, recv.read, send.stopped]),
        ]:
            for call in calls:
                with self.assertRaisesRegex(ConnectionError, "leaves|left|shut down") as caught:
                    await call()
                self.assertIs(caught.exception.close_reason, reason)
                self.assertEqual(caught.exception.is_transient, reason.is_transient)
        self.assertIs(opened.close_reason, CloseReason.PEER_LEFT)

    async def test_the_code_and_message_of_the_peer_are_available(self) -> None:
        opened, accepted = await asyncio.gather(self.dialer.connect("acceptor"), self.acceptor.accept())
        opened.close(5, "enough")

        with self.assertRaises(ConnectionError) as caught:
            await accepted.accept_uni()
        self.assertEqual(caught.exception.peer_close, (5, "enough"))
        self.assertEqual(accepted.peer_close, (5, "enough"))


if __name__ == "__main__":
    unittest.main()
