"""Tests protocol factories, sendfile and TLS. The environment is the same as for test_dial.py."""

from __future__ import annotations

import asyncio
import ssl
import subprocess
import sys
import tempfile
import unittest
from unittest.mock import Mock

import meetpoint
from test_dial import PAYLOAD, TwoNodes, echo


def tls_contexts() -> tuple[ssl.SSLContext, ssl.SSLContext]:
    """Returns contexts for a server with the name `acceptor`, and for a client that trusts it."""
    command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=acceptor -keyout key -out cert"
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
        server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        server.load_cert_chain(f"{directory}/cert", f"{directory}/key")
        return server, ssl.create_default_context(cafile=f"{directory}/cert")


class Source(asyncio.Protocol):
    def connection_made(self, transport: asyncio.Transport) -> None:
        transport.write(PAYLOAD)
        transport.close()


class Sink(asyncio.BufferedProtocol):
    def __init__(self) -> None:
        self.buffer = memoryview(bytearray(5000))
        self.received = bytearray()
        self.lost = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: asyncio.Transport) -> None:
        self.transport = transport

    def get_buffer(self, sizehint: int) -> memoryview:
        return self.buffer

    def buffer_updated(self, nbytes: int) -> None:
        self.received += self.buffer[:nbytes]

    def connection_lost(self, exc: Exception | None) -> None:
        self.lost.set_result(exc)


class PausingSink(Sink):
    def buffer_updated(self, nbytes: int) -> None:
        assert self.transport.is_reading()
        super().buffer_updated(nbytes)

        self.transport.pause_reading()
        asyncio.get_running_loop().call_later(0, self.transport.resume_reading)


class Factories(TwoNodes):
    async def test_a_buffered_protocol_can_pause_in_the_middle_of_a_chunk(self) -> None:
        await self.acceptor.create_server(Source, "source")
        _, sink = await self.dialer.create_connection(PausingSink, "acceptor", "source")

        self.assertIsNone(await sink.lost)
        self.assertTrue(sink.received == PAYLOAD)

    async def test_tls_verifies_the_name_and_carries_data(self) -> None:
        server, client = tls_contexts()
        await self.acceptor.create_server(Source, "tls", ssl=server)
        connect = self.dialer.create_connection

        with self.assertRaises(ssl.SSLCertVerificationError):
            await connect(Sink, "acceptor", "tls", ssl=client, server_hostname="other")

        transport, sink = await connect(Sink, "acceptor", "tls", ssl=client)
        self.assertEqual(transport.get_extra_info("peer").id, self.acceptor.id)
        await sink.lost
        self.assertTrue(sink.received == PAYLOAD)

    async def test_tls_has_backpressure_and_delivers_when_the_node_leaves(self) -> None:
        server, client = tls_contexts()
        sink = Sink()
        await self.acceptor.create_server(lambda: sink, "tls", ssl=server)
        source = Mock(asyncio.Protocol)
        resumed = asyncio.Event()
        source.resume_writing.side_effect = resumed.set
        connect = self.dialer.create_connection
        transport, _ = await connect(lambda: source, "acceptor", "tls", ssl=client)

        transport.write(PAYLOAD)
        source.pause_writing.assert_called_once()
        await resumed.wait()

        transport.write(PAYLOAD)
        transport.write(b"last")
        transport.close()
        await self.dialer.leave()

        await sink.lost
        self.assertTrue(sink.received == PAYLOAD * 2 + b"last")

    async def test_a_failing_factory_resets_only_its_stream(self) -> None:
        with self.assertRaisesRegex(meetpoint.ArgumentError, "callable"):
            await self.acceptor.create_server(Source(), "faulty")
        with self.assertRaisesRegex(meetpoint.ArgumentError, "SSLContext"):
            await self.acceptor.create_server(Source, "faulty", ssl=True)

        await self.acceptor.create_server(lambda: 1 / 0, "faulty")
        for _ in range(2):
            with self.assertRaises(ConnectionError):
                reader, _ = await self.dial("faulty")
                await reader.read()
            self.assertIsInstance(self.reported.pop()["exception"], ZeroDivisionError)


class Closing(TwoNodes):
    async def test_both_sides_close_with_unread_data(self) -> None:
        writers = [(await self.dial())[1], (await self.accept())[1]]
        for writer in writers:
            writer.write(bytes(5_000_000))
            writer.close()

        outcomes = await asyncio.gather(*(w.wait_closed() for w in writers), return_exceptions=True)
        for outcome in filter(None, outcomes):
            self.assertIsInstance(outcome, BrokenPipeError)

    async def test_a_late_write_does_not_hide_the_response(self) -> None:
        reader, writer = await self.dial()
        _, peer = await self.accept()
        peer.write(b"bye")
        peer.close()
        while writer.get_extra_info("close_reason") is None:
            await asyncio.sleep(0.01)

        writer.write(b"late")
        while writer.transport.get_write_buffer_size():
            await asyncio.sleep(0.01)
        self.assertEqual(await reader.read(), b"bye")

        writer.close()
        with self.assertRaises(BrokenPipeError):
            await writer.wait_closed()


class LoopMethods(TwoNodes):
    async def test_sendfile(self) -> None:
        _, writer = await self.dial()
        reader, _ = await self.accept()
        receiving = asyncio.create_task(self.expect_payload(reader))

        with tempfile.TemporaryFile() as file:
            file.write(b"skip" + PAYLOAD)
            await asyncio.get_running_loop().sendfile(writer.transport, file, offset=4)

        writer.close()
        await receiving

    @unittest.skipIf(sys.version_info < (3, 11), "StreamWriter.start_tls needs Python 3.11")
    async def test_start_tls(self) -> None:
        server, client = tls_contexts()

        async def upgrade(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await writer.start_tls(server)
            await echo(reader, writer)

        await self.acceptor.listen("tls", upgrade)
        reader, writer = await self.dialer.dial("acceptor", "tls")
        await writer.start_tls(client, server_hostname="acceptor")

        writer.write(b"secret\n")
        self.assertEqual(await reader.readline(), b"secret\n")
        writer.close()
        await writer.wait_closed()


if __name__ == "__main__":
    unittest.main()
