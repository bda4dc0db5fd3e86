"""Measures how many small messages a stream carries per CPU second of the busier process.

Install an optimized package, start a server on this machine, set MEETPOINT_URL and MEETPOINT_TOKEN,
and run this file. One process writes each message separately, and another reads them one by one.
"""

from __future__ import annotations

import asyncio
import os
import statistics
import sys
import time
from contextlib import suppress

from meetpoint import Node, RecvStream

MESSAGE = bytes(100)
MESSAGES_PER_RUN = int(os.environ.get("MESSAGES_PER_RUN", "100000"))
RUNS = 3


def new_node(pid: int) -> Node:
    url = os.environ["MEETPOINT_URL"]
    token = os.environ["MEETPOINT_TOKEN"]
    return Node(url, name=f"bench-{pid}", join_token=token, listen="bench", queue_connections=True)


async def consume(reader: asyncio.StreamReader | RecvStream) -> bytes:
    """Reads all messages, and returns the CPU time that it took as text."""
    start = time.process_time()
    for _ in range(MESSAGES_PER_RUN):
        await reader.readexactly(len(MESSAGE))

    return str(time.process_time() - start).encode()


async def receive() -> None:
    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(await consume(reader))
        writer.close()

    async with new_node(os.getpid()) as node, await node.listen("bench", handle):
        while connection := await node.accept():
            send, recv = await connection.accept_bi()
            await send.write(await consume(recv))
            await send.finish()


async def dial(node: Node, peer: str) -> float:
    """Returns the CPU time of the busier process for a dialed stream."""
    reader, writer = await node.dial_when_present(peer, "bench")
    start = time.process_time()
    for _ in range(MESSAGES_PER_RUN):
        writer.write(MESSAGE)
        await writer.drain()

    receiver_time = float(await reader.read())
    writer.close()
    return max(receiver_time, time.process_time() - start)


async def connect(node: Node, peer: str) -> float:
    """Returns the CPU time of the busier process for a stream of a connection."""
    connection = await node.connect_when_present(peer)
    send, recv = await connection.open_bi()
    start = time.process_time()
    for _ in range(MESSAGES_PER_RUN):
        await send.write(MESSAGE)

    receiver_time = float(await recv.read())
    return max(receiver_time, time.process_time() - start)


async def measure() -> None:
    receiver = await asyncio.create_subprocess_exec(sys.executable, __file__, "receive")
    try:
        async with new_node(os.getpid()) as node:
            for method in (dial, connect):
                times = [await method(node, f"bench-{receiver.pid}") for _ in range(RUNS)]
                rate = MESSAGES_PER_RUN / statistics.median(times)
                print(f"{method.__name__}: {rate:,.0f} messages per CPU second")
    finally:
        with suppress(ProcessLookupError):
            receiver.terminate()
        await receiver.wait()


if __name__ == "__main__":
    asyncio.run(receive() if sys.argv[1:] == ["receive"] else measure())
