"""Tests uvicorn, aiohttp and httpx on nodes. The environment is the same as for test_dial.py.

The option --uvloop runs these tests, and those of the protocol factories, on uvloop.
"""

from __future__ import annotations

import asyncio
import sys
import unittest
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp
import httpx
import meetpoint
import uvicorn
import uvloop
from aiohttp import web
from fastapi import FastAPI, Request, Response, WebSocket
from meetpoint.aiohttp import Connector
from meetpoint.httpx import Transport
from meetpoint.uvicorn import Server
from test_dial import PAYLOAD, TwoNodes, until


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[dict[str, str]]:
    app.state.is_running = True
    yield {"greeting": "hello"}
    app.state.is_running = False


app = FastAPI(lifespan=lifespan)


@app.post("/echo")
async def echo(request: Request) -> Response:
    return Response(await request.body())


@app.websocket("/greet")
async def greet(socket: WebSocket) -> None:
    await socket.accept()
    await socket.send_text(f"{socket.state.greeting} {socket.state.peer.name}")
    await socket.close()


class Clients(TwoNodes):
    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        transport = Transport(self.dialer, "http")
        self.client = httpx.AsyncClient(transport=transport, timeout=None)
        self.session = aiohttp.ClientSession(connector=Connector(self.dialer, "http"))

    async def asyncTearDown(self) -> None:
        await self.client.aclose()
        await self.session.close()
        await super().asyncTearDown()


class Uvicorn(Clients):
    @asynccontextmanager
    async def serving(self, **options: object) -> AsyncIterator[Server]:
        server = Server(self.acceptor, "http", uvicorn.Config(app, log_level="error", **options))
        task = asyncio.create_task(server.serve())
        await until(lambda: server.started or task.done())

        yield server
        await task
        self.assertFalse(app.state.is_running)

    async def test_requests_and_websockets_work_with_both_parsers(self) -> None:
        for parser in ("h11", "httptools"):
            async with self.serving(http=parser) as server:
                for body in (b"small", PAYLOAD):
                    response = await self.client.post("http://acceptor/echo", content=body)
                    self.assertTrue(response.content == body)
                self.assertEqual(len(server.server_state.connections), 1)

                async with self.session.ws_connect(f"ws://{self.acceptor.id}/greet") as socket:
                    self.assertEqual(await socket.receive_str(), "hello dialer")
                server.should_exit = True

    async def test_shutdown_completes_a_running_request(self) -> None:
        async def body() -> AsyncIterator[bytes]:
            await until(lambda: server.server_state.tasks)
            server.should_exit = True
            await server.servers[0].wait_closed()
            yield PAYLOAD

        async with self.serving() as server:
            response = await self.client.post("http://acceptor/echo", content=body())
            self.assertTrue(response.content == PAYLOAD)

    async def test_the_server_stops_with_its_node(self) -> None:
        async with self.serving():
            await self.acceptor.leave()

    async def test_a_failed_start_ends_the_lifespan(self) -> None:
        with self.assertRaises(meetpoint.ServiceInUse):
            await Server(self.acceptor, "test", uvicorn.Config(app, log_level="error")).serve()
        self.assertFalse(app.state.is_running)


class Aiohttp(Clients):
    async def test_a_file_response(self) -> None:
        async def file(_: web.Request) -> web.FileResponse:
            return web.FileResponse(__file__)

        application = web.Application()
        application.router.add_get("/", file)
        runner = web.AppRunner(application)
        await runner.setup()

        async with await self.acceptor.create_server(runner.server, "http"):
            response = await self.session.get("http://acceptor/")
            self.assertEqual(await response.read(), Path(__file__).read_bytes())
        await runner.cleanup()


class Errors(Clients):
    async def test_clients_raise_their_own_exceptions(self) -> None:
        with self.assertRaisesRegex(httpx.ConnectError, "peer_offline|online"):
            await self.client.get("http://nobody/")
        with self.assertRaisesRegex(aiohttp.ClientConnectorError, "peer_offline|online"):
            await self.session.get("http://nobody/")

        with self.assertRaisesRegex(httpx.UnsupportedProtocol, "use http://"):
            await self.client.get("https://acceptor/")
        with self.assertRaisesRegex(aiohttp.InvalidURL, "use http://"):
            await self.session.get("https://acceptor/")

    async def test_httpx_times_out_if_the_peer_does_not_read_or_respond(self) -> None:
        await self.acceptor.listen("http", lambda *pair: self.keep(pair))
        timeout = httpx.Timeout(0.05, connect=None)

        with self.assertRaises(httpx.ReadTimeout):
            await self.client.get("http://acceptor/", timeout=timeout)
        with self.assertRaises(httpx.WriteTimeout):
            await self.client.post("http://acceptor/", content=PAYLOAD, timeout=timeout)


if __name__ == "__main__":
    if "--uvloop" in sys.argv:
        from test_protocols import Factories  # noqa: F401 (unittest discovers it)

        sys.argv.remove("--uvloop")
        asyncio.set_event_loop_policy(uvloop.EventLoopPolicy())
    unittest.main()
