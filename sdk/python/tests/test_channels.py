"""Tests messages in rooms. The environment is the same as for test_dial.py."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import sys
import unittest
from collections.abc import AsyncIterable
from typing import TypeVar

import meetpoint
from test_cluster import soon
from test_meetpoint import node

T = TypeVar("T")

LARGEST = bytes(1 << 20)

BROADCAST_AND_EXIT = """
import asyncio, os, sys, meetpoint

async def main():
    server = os.environ["MEETPOINT_URL"]
    node = meetpoint.Node(server, name=sys.argv[2], join_token=os.environ["MEETPOINT_TOKEN"])
    await node.start()
    chat = (await node.room(sys.argv[1])).channel("chat")
    del node

    for number in range(100):
        await chat.broadcast(str(number))
    return chat if sys.argv[2] == "keeps-channel" else None

kept = asyncio.run(main())
"""


async def collect(items: AsyncIterable[T]) -> list[T]:
    return [item async for item in items]


async def first(items: AsyncIterable[T]) -> T:
    async for item in items:
        return item
    raise AssertionError("the loop stopped without an item")


class Channels(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        stack = contextlib.AsyncExitStack()
        self.addAsyncCleanup(stack.aclose)
        self.ann = await stack.enter_async_context(node("ann"))
        self.ben = await stack.enter_async_context(node("ben"))

        self.room_name = self.ann.id[:16]
        self.bens_room = await self.ben.room(self.room_name)
        self.anns_room = await self.ann.room(self.room_name, {"color": "red"})
        self.sending = self.anns_room.channel("chat")
        self.receiving = self.bens_room.channel("chat")

    async def receive(self, count: int) -> list[str | bytes]:
        return [(await soon(self.receiving.receive())).data for _ in range(count)]

    async def test_messages_keep_their_type_and_identify_their_sender(self) -> None:
        sent = ["grüß\0dich", "", b"", b"text", bytearray(b"\xff"), memoryview(b"view"), LARGEST]
        for data in sent:
            await self.sending.broadcast(data)
        self.assertEqual(await soon(self.sending.flush()), [])
        self.assertEqual(await self.receive(len(sent)), sent)

        await self.sending.send(self.ben.name, "ping")
        sender = (await soon(self.receiving.receive())).sender
        self.assertEqual((sender.id, sender.metadata), (self.ann.id, {"color": "red"}))

        await self.receiving.send(sender, "pong")
        self.assertEqual((await soon(self.sending.receive())).data, "pong")

    async def test_invalid_calls_send_nothing(self) -> None:
        unreliable = self.anns_room.channel("chat", reliable=False)

        with self.assertRaisesRegex(meetpoint.ArgumentError, "channel name"):
            self.anns_room.channel("")
        with self.assertRaisesRegex(meetpoint.ArgumentError, "1048577 bytes"):
            await self.sending.broadcast(LARGEST + b"x")
        with self.assertRaisesRegex(meetpoint.ArgumentError, "1025 bytes"):
            await unreliable.broadcast(bytes(1025))
        with self.assertRaisesRegex(meetpoint.Refused, "nobody"):
            await self.sending.send("nobody", "hello")
        with self.assertRaises(TypeError):
            await self.sending.send(None, "private")
        with self.assertRaises(TypeError):
            await self.sending.broadcast(7)

        await self.sending.broadcast("valid")
        self.assertEqual(await self.receive(1), ["valid"])

    async def test_unreliable_messages_arrive(self) -> None:
        unreliable = self.anns_room.channel("chat", reliable=False)
        received = asyncio.create_task(self.receive(1))

        while not received.done():
            await unreliable.broadcast("move")
            await asyncio.wait([received], timeout=0.05)
        self.assertEqual(received.result(), ["move"])

    async def test_sends_keep_the_order_of_the_calls_even_if_canceled(self) -> None:
        earlier = self.sending.broadcast("1")
        asyncio.create_task(self.sending.broadcast("2")).cancel()
        await self.sending.send(self.ben.id, "3")
        await earlier

        self.assertEqual(await self.receive(3), ["1", "2", "3"])

    async def test_loops_can_be_canceled_at_every_step(self) -> None:
        sent = [str(number) for number in range(200)]
        received = []

        async def read() -> None:
            async for message in self.receiving:
                received.append(message.data)
                await asyncio.sleep(0)

        for number, text in enumerate(sent):
            reading = asyncio.create_task(read())
            await self.sending.broadcast(text)
            if number % 20 == 0:
                await soon(self.sending.flush())
            for _ in range(number % 5):
                await asyncio.sleep(0)

            reading.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await reading

        self.assertEqual(received + await self.receive(len(sent) - len(received)), sent)

    async def test_a_second_loop_fails_until_the_first_is_canceled_or_broken(self) -> None:
        running = asyncio.create_task(collect(self.receiving))
        await asyncio.sleep(0)
        with self.assertRaisesRegex(meetpoint.ArgumentError, "another loop .* 'chat'"):
            await soon(first(self.bens_room.channel("chat")))

        sends = asyncio.gather(self.sending.broadcast("1"), self.sending.broadcast("2"))
        running.cancel()
        self.assertEqual((await first(self.receiving)).data, "1")
        self.assertEqual((await first(self.receiving)).data, "2")
        await sends

    async def test_loops_stop_after_leaving(self) -> None:
        reports = asyncio.create_task(collect(self.receiving.missed()))
        await self.sending.broadcast("unread")
        await soon(self.sending.flush())
        self.bens_room.leave()

        self.assertEqual([message.data for message in await soon(collect(self.receiving))], ["unread"])
        self.assertEqual(await soon(reports), [])
        with self.assertRaises(meetpoint.NodeEnded):
            await self.receiving.receive()
        with self.assertRaises(meetpoint.NodeEnded):
            await self.receiving.broadcast("late")

    async def test_a_member_that_leaves_a_backlog_is_reported(self) -> None:
        sends = asyncio.gather(*(self.sending.broadcast(LARGEST) for _ in range(12)))
        await self.receive(1)
        self.assertFalse(sends.done())

        self.bens_room.leave()
        await soon(sends)
        missed = await soon(first(self.sending.missed()))
        self.assertEqual((missed.member.id, missed.reason), (self.ben.id, "member_left"))
        self.assertIn(f"missed {missed.count} messages", str(missed))
        self.assertEqual(await soon(self.sending.flush()), [missed.member])

    async def test_a_departure_is_reported_as_a_gap(self) -> None:
        joined = await soon(first(self.bens_room))
        self.assertEqual((joined.member.order, joined.returned), (self.anns_room.order, False))
        self.assertLess(self.bens_room.order, self.anns_room.order)
        self.assertTrue(self.bens_room.is_complete)

        self.anns_room.leave()
        self.assertEqual(await soon(first(self.receiving.gaps())), joined.member)
        self.assertFalse((await soon(first(self.bens_room))).may_return)

    async def test_a_channel_keeps_its_room_and_node_alive(self) -> None:
        cat = node("cat")
        await cat.start()
        chat = (await cat.room(self.room_name)).channel("chat")
        del cat
        gc.collect()

        await chat.send(self.ben.id, "still here")
        sender = (await soon(self.receiving.receive())).sender

        del chat
        while (event := await soon(first(self.bens_room))).joined:
            pass
        self.assertEqual(event.member, sender)

    async def test_a_process_can_broadcast_and_exit_immediately(self) -> None:
        for name in ("keeps-channel", "drops-channel"):
            arguments = ["-c", BROADCAST_AND_EXIT, self.room_name, name]
            process = await asyncio.create_subprocess_exec(sys.executable, *arguments)

            self.assertEqual(await soon(process.wait()), 0)
            self.assertEqual(await self.receive(100), [str(number) for number in range(100)])


if __name__ == "__main__":
    unittest.main()
