"""Checks the responses of server.py with httpx. Set MEETPOINT_URL and MEETPOINT_TOKEN."""

import asyncio
import os

import httpx
from meetpoint import Node
from meetpoint.httpx import Transport

# This only detects a hang.
TIMEOUT_S = 120


async def check(client: httpx.AsyncClient, caller: str, size: int) -> None:
    body = os.urandom(size)
    response = await client.post("http://api/echo", content=body)

    response.raise_for_status()
    assert response.content == body, f"the echo of {size} bytes differs"
    assert response.headers["Caller"] == caller


async def main() -> None:
    url = os.environ["MEETPOINT_URL"]
    token = os.environ["MEETPOINT_TOKEN"]

    async with Node(url, name="api-client", join_token=token) as node:
        _, writer = await node.dial_when_present("api", "http", timeout=TIMEOUT_S)
        writer.close()

        transport = Transport(node, "http")
        async with httpx.AsyncClient(transport=transport, timeout=TIMEOUT_S) as client:
            await asyncio.gather(*(check(client, node.id, size) for size in range(10)))
            await check(client, node.id, 4_000_000)

    print("ok")


asyncio.run(main())
