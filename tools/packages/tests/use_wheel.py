"""Sends data between two nodes. Arguments: server URL, join token, name of the distribution."""

import asyncio
import sys
from importlib import metadata

from meetpoint import Node, StartError
from meetpoint.testing import TestServer

server, token, distribution = sys.argv[1:]


def node(name: str) -> Node:
    return Node(server, name=f"{distribution}-{name}", join_token=token, port_mapping=False)


async def exchange() -> None:
    async with node("alice") as alice, node("bob") as bob:
        listener = await bob.listen("greet")
        _, sender = await alice.dial(f"{distribution}-bob", "greet")
        sender.write(b"hello")
        sender.write_eof()

        reader, writer = await listener.accept()
        assert await reader.read() == b"hello"
        writer.close()
        sender.close()


def contains_server() -> bool:
    try:
        with TestServer():
            return True
    except StartError:
        return False


asyncio.run(exchange())

is_full = distribution == "meetpoint"
assert contains_server() == is_full

notices = metadata.distribution(distribution).read_text("licenses/LICENSE-THIRD-PARTY")
assert "\nquinn v" in notices
assert ("\nsqlx v" in notices) == is_full
assert metadata.metadata(distribution).json["description"].startswith("# Meetpoint")
