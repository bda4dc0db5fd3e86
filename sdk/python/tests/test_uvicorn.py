"""Tests how the uvicorn server handles signals, and which client address it reports.

The environment is the same as for test_dial.py.
"""

from __future__ import annotations

import asyncio
import signal
import sys
import unittest

import httpx
import uvicorn
from fastapi import FastAPI, Request
from meetpoint.httpx import Transport
from meetpoint.uvicorn import Server
from test_dial import TOKEN, URL, TwoNodes, node, until

# This only detects a hang.
TIMEOUT_S = 120

PROGRAM = """
import asyncio, atexit, signal, sys, uvicorn
from fastapi import FastAPI
from meetpoint import Node
from meetpoint.uvicorn import Server

_, url, token, mode = sys.argv
if mode == "handler":
    signal.signal(signal.SIGTERM, lambda *_: print("handled"))

async def main():
    async with Node(url, name="uvicorn-" + mode, join_token=token) as node:
        _, writer = await node.dial_when_present("acceptor", "test")
        services = ["first", "second"] if mode == "two-servers" else ["first"]
        servers = [Server(node, name, uvicorn.Config(FastAPI(), log_level="error")) for name in services]
        serving = asyncio.gather(*(server.serve() for server in servers))
        while not serving.done() and not all(server.started for server in servers):
            await asyncio.sleep(0.01)

        print("ready")
        await serving
        print("returned")

        if mode == "lingering":
            await asyncio.Event().wait()
        writer.write(b"goodbye")
        writer.close()

atexit.register(print, "exiting")
asyncio.run(main())
"""

app = FastAPI()


@app.get("/")
async def describe(request: Request) -> list[str]:
    assert request.client is not None
    return [request.client.host, request.url.scheme, request.state.peer.name]


class Sigterm(TwoNodes):
    async def terminate(self, mode: str) -> asyncio.subprocess.Process:
        """Starts the program, and sends it SIGTERM once it is serving."""
        command = [sys.executable, "-u", "-c", PROGRAM, URL, TOKEN, mode]
        process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
        self.addAsyncCleanup(self.reap, process)

        await self.expect_line(process, b"ready\n")
        process.terminate()
        return process

    async def reap(self, process: asyncio.subprocess.Process) -> None:
        if process.returncode is None:
            process.kill()
        await process.wait()

    async def expect_line(self, process: asyncio.subprocess.Process, line: bytes) -> None:
        assert process.stdout is not None
        self.assertEqual(await asyncio.wait_for(process.stdout.readline(), TIMEOUT_S), line)

    async def expect_exit(self, process: asyncio.subprocess.Process, code: int, output: bytes) -> None:
        actual, _ = await asyncio.wait_for(process.communicate(), TIMEOUT_S)
        self.assertEqual((process.returncode, actual), (code, output))

    async def test_serve_returns_and_the_node_delivers_its_data(self) -> None:
        process = await self.terminate("plain")
        await self.expect_exit(process, 0, b"returned\nexiting\n")

        reader, _ = await self.accept()
        self.assertEqual(await reader.read(), b"goodbye")

    async def test_one_signal_stops_two_servers(self) -> None:
        process = await self.terminate("two-servers")
        await self.expect_exit(process, 0, b"returned\nexiting\n")

    async def test_the_programs_own_handler_is_called(self) -> None:
        process = await self.terminate("handler")
        await self.expect_exit(process, 0, b"handled\nreturned\nexiting\n")

    async def test_the_default_action_is_restored_when_serve_returns(self) -> None:
        process = await self.terminate("lingering")
        await self.expect_line(process, b"returned\n")

        process.terminate()
        await self.expect_exit(process, -signal.SIGTERM, b"")


class ClientAddress(TwoNodes):
    async def request_as(self, name: str) -> tuple[str, list[str]]:
        """Sends a proxy's headers from a new node. Returns its ID, and what the application saw."""
        server = Server(self.acceptor, "http", uvicorn.Config(app, log_level="error"))
        serving = asyncio.create_task(server.serve())
        await until(lambda: server.started or serving.done())

        headers = {"X-Forwarded-For": "192.0.2.1", "X-Forwarded-Proto": "https"}
        async with node(name) as caller, httpx.AsyncClient(transport=Transport(caller, "http")) as client:
            response = await client.get("http://acceptor/", headers=headers, timeout=TIMEOUT_S)
            caller_id = caller.id

        server.should_exit = True
        await serving
        return caller_id, response.json()

    async def test_a_name_that_is_an_ip_address_is_replaced_with_the_id(self) -> None:
        for name in ("127.0.0.1", "10.1.2.3"):
            caller_id, seen = await self.request_as(name)
            self.assertEqual(seen, [caller_id, "http", name])

    async def test_other_names_are_reported_unchanged(self) -> None:
        for name in ("42", "1.2.3", "10.1.2.3-worker"):
            _, seen = await self.request_as(name)
            self.assertEqual(seen, [name, "http", name])


if __name__ == "__main__":
    unittest.main()
