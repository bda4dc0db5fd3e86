"""Mistakes that a type checker finds. mypy complains of each `ignore` below that nothing needs; tests/scripts/languages runs it."""

from meetpoint import Connection, Node


async def misspelt(node: Node, connection: Connection) -> None:
    node.nmae  # type: ignore[attr-defined]
    await node.conect("bob")  # type: ignore[attr-defined]
    connection.per  # type: ignore[attr-defined]
    Node(name="alice", join_tokn="x")  # type: ignore[call-arg]
    Node(fetch_pass="a.b.c")  # type: ignore[arg-type]
