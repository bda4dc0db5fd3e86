"""Tests concurrent and canceled tasks. The environment is the same as for test_dial.py."""

from __future__ import annotations

import asyncio
import contextlib
import unittest
from collections.abc import AsyncIterable

import meetpoint
from test_dial import PAYLOAD, TwoNodes, until


class Streams(TwoNodes):
    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        self.opened = await self.dialer.connect("acceptor")
        self.accepted = await self.acceptor.accept()
        self.send = await self.opened.open_uni()

    async def test_ready_writes_do_not_wait_but_let_other_tasks_run(self) -> None:
        wakeup, _ = self.send._native.write(b"x").poll()
        self.assertIsNone(wakeup)

        # Flow control never blocks this many bytes, so only the time slice can end the loop.
        other = asyncio.create_task(asyncio.sleep(0))
        for _ in range(20_000):
            await self.send.write(b"x")
            if other.done():
                return
        self.fail("the other task was starved")

    async def test_a_small_write_does_not_overtake_the_rest_of_a_canceled_one(self) -> None:
        blocked = asyncio.create_task(self.send.write(PAYLOAD[:-1]))
        recv = await self.accepted.accept_uni()
        self.assertTrue(blocked.cancel())

        rest = self.send.write(PAYLOAD[-1:])
        await asyncio.gather(rest, self.send.finish(), self.expect_payload(recv))

    async def test_reads_can_be_canceled_at_every_step(self) -> None:
        writing = asyncio.create_task(self.send.write(PAYLOAD))
        recv = await self.accepted.accept_uni()
        received = bytearray()

        async def read() -> None:
            while len(received) < len(PAYLOAD):
                received.extend(await recv.read(50_000))

        while len(received) < len(PAYLOAD):
            for steps in range(5):
                reading = asyncio.create_task(read())
                for _ in range(steps):
                    await asyncio.sleep(0)
                reading.cancel()

        await writing
        self.assertTrue(received == PAYLOAD)


async def follow(room: AsyncIterable[meetpoint.RoomEvent], seen: list[bool]) -> None:
    async for event in room:
        seen.append(event.joined)


class Sharing(TwoNodes):
    async def test_a_protocol_can_be_requested_repeatedly(self) -> None:
        held = [self.dialer.protocol("chat/1"), self.acceptor.protocol("chat/1")]

        for accepting in (held[1], self.acceptor.protocol("chat/1")):
            opened = await self.dialer.protocol("chat/1").connect("acceptor")
            self.assertEqual((await accepting.accept()).peer, self.dialer.id)
            opened.close()

    async def test_concurrent_readers_of_a_room_receive_every_event(self) -> None:
        room = await self.acceptor.room("shared")
        seen: list[list[bool]] = [[], []]
        loops = asyncio.gather(*(follow(room, events) for events in seen))

        async with await self.dialer.room("shared"):
            self.assertEqual((await room.next_joined()).id, self.dialer.id)
        await until(lambda: seen == [[True, False]] * 2)

        room.leave()
        await loops

    async def test_a_room_can_be_entered_right_after_a_canceled_attempt(self) -> None:
        for attempt in range(30):
            entering = asyncio.create_task(self.acceptor.room("retried"))
            await asyncio.sleep(attempt / 10_000)
            entering.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                (await entering).leave()

            (await self.acceptor.room("retried")).leave()

    async def test_a_loop_continues_where_a_canceled_one_stopped(self) -> None:
        room = await self.acceptor.room("resumed")
        seen: list[bool] = []
        first = asyncio.create_task(follow(room, seen))

        async with await self.dialer.room("resumed"):
            await until(lambda: seen)
            first.cancel()
        await until(lambda: first.done() and not room.members)

        async for event in room:
            self.assertFalse(event.joined)
            break

    async def test_concurrent_loops_receive_every_node_event(self) -> None:
        async def last(events: AsyncIterable[meetpoint.Event]) -> meetpoint.Event:
            return [event async for event in events][-1]

        loops = asyncio.gather(last(self.dialer.events()), last(self.dialer.events()))
        await self.dialer.leave()
        self.assertEqual(await loops, [meetpoint.Left()] * 2)


if __name__ == "__main__":
    unittest.main()
