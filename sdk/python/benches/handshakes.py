"""Measures the CPU time of a new connection with and without the post-quantum key exchange.

Install an optimized package, start a server on this machine, set MEETPOINT_URL and MEETPOINT_TOKEN,
and run this file. Both nodes are in this process, and each connection carries one request.
"""

from __future__ import annotations

import asyncio
import os
import statistics
import time

from meetpoint import Node

CONNECTIONS_PER_RUN = 300
RUNS = 7


def new_node(name: str, mode: str) -> Node:
    url = os.environ["MEETPOINT_URL"]
    token = os.environ["MEETPOINT_TOKEN"]
    return Node(url, name=name, join_token=token, listen="bench", post_quantum=mode)


async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.write(await reader.readexactly(1))
    writer.close()


async def request(node: Node, peer: str) -> None:
    reader, writer = await node.dial_when_present(peer, "bench")
    writer.write(b"?")
    await reader.read()
    writer.close()
    await writer.wait_closed()


async def run(mode: str, number: int) -> float:
    """Returns the CPU seconds per connection on an existing path, for both nodes together."""
    client = new_node(f"client-{mode}-{number}", mode)
    server = new_node(f"server-{mode}-{number}", mode)

    async with client, server, await server.listen("bench", respond):
        await request(client, server.name)

        start = time.process_time()
        for _ in range(CONNECTIONS_PER_RUN):
            await request(client, server.name)
        return (time.process_time() - start) / CONNECTIONS_PER_RUN


async def measure() -> None:
    times: dict[str, list[float]] = {"off": [], "prefer": []}
    for number in range(RUNS):
        for mode, results in times.items():
            results.append(await run(mode, number))

    classical = statistics.median(times["off"])
    hybrid = statistics.median(times["prefer"])
    print(f"X25519: {classical * 1e6:.0f} us, hybrid: {hybrid * 1e6:.0f} us, ratio: {hybrid / classical:.2f}")


if __name__ == "__main__":
    asyncio.run(measure())
