"""The Python peer of test_language_pairs.py, which describes the arguments and the exchange."""

from __future__ import annotations

import asyncio
import sys

from meetpoint import Node

SERVICE = "echo"
PAYLOAD_BYTES = 2_000_000


async def respond(node: Node) -> None:
    listener = await node.listen(SERVICE)
    reader, writer = await listener.accept()

    writer.write(writer.get_extra_info("peer").name.encode())
    writer.write(await reader.read())


async def request(node: Node, peer: str) -> None:
    reader, writer = await node.dial_when_present(peer, SERVICE)
    assert await reader.readexactly(len(node.name)) == node.name.encode()

    payload = (bytes(range(251)) * (PAYLOAD_BYTES // 251 + 1))[:PAYLOAD_BYTES]
    writer.write(payload)
    writer.write_eof()

    assert await reader.read() == payload


async def main(url: str, token: str, name: str, peer: str | None = None) -> None:
    node = await Node(url, name=name, join_token=token, listen=SERVICE).start()
    await (request(node, peer) if peer else respond(node))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
