"""Passes, keys and rooms, with the server of tests/scripts/languages."""

from __future__ import annotations

import asyncio
import os
import subprocess
import threading
import unittest
from functools import partial

import meetpoint
from backend import sign
from meetpoint import Node, RoomEvent, RoomMember
from test_meetpoint import STEP_TIMEOUT_S, URL, node

soon = partial(asyncio.wait_for, timeout=STEP_TIMEOUT_S)


def user(owner: str, **settings: object) -> Node:
    return Node(URL, fetch_pass=partial(sign, owner), **settings)


class Passes(unittest.IsolatedAsyncioTestCase):
    async def test_users_meet_in_a_room(self) -> None:
        async with user("ann") as ann, user("ben") as ben, await ann.room("game") as room:
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(room.next_joined(), 0.01)
            waiting = asyncio.create_task(room.next_joined())
            async with await ben.room("game", {"colour": "red"}):
                member = await soon(waiting)
                self.assertEqual(member, RoomMember(ben.id, ben.name, "ben", ["player"], {"colour": "red"}))
                self.assertEqual(set(room.members), {member})
                peer = await ann.connect(member)
                self.assertEqual((peer.peer_owner, peer.peer_tags), ("ben", ["player"]))
            self.assertEqual(await soon(room.__anext__()), RoomEvent(False, member))
            with self.assertRaises(meetpoint.Refused) as caught:
                await soon(ann.room("other"))
            self.assertEqual(caught.exception.code, "access_denied")
            self.assertIn("room:other", caught.exception.detail)

    async def test_a_removed_member_receives_the_reason(self) -> None:
        async with user("cat") as cat, await cat.room("Friday night") as room:
            chat = room.channel("chat")
            command = [os.environ["CLI"], "rooms", "remove", "Friday night", cat.id, "--reason", "Too loud"]
            await asyncio.to_thread(subprocess.check_output, command)

            with self.assertRaises(meetpoint.Refused) as caught:
                await soon(room.next_joined())
            self.assertEqual(caught.exception.code, "removed_from_room")
            self.assertEqual(caught.exception.detail, "Too loud")

            with self.assertRaises(meetpoint.Refused) as caught:
                await soon(chat.__aiter__().__anext__())
            self.assertEqual(caught.exception.detail, "Too loud")

    async def test_a_room_is_listed_and_left_while_a_task_waits(self) -> None:
        async with node("host") as host:
            room = await host.room("lobby")
            waiting = asyncio.create_task(room.next_joined())
            with self.assertRaisesRegex(meetpoint.ArgumentError, "already"):
                await host.room("lobby")
            self.assertEqual(room.members, [])
            room.leave()
            with self.assertRaises(meetpoint.NodeEnded):
                await soon(waiting)
            again = await soon(host.room("lobby"))
        self.assertEqual([event async for event in again], [])

    async def test_a_key_from_memory_keeps_the_id(self) -> None:
        key = meetpoint.new_key()
        async with user("ann", key=key) as first:
            pass
        async with user("ann", key=key) as second:
            self.assertEqual(first.id, second.id)
        with self.assertRaisesRegex(meetpoint.StartError, "PEM"):
            await user("ann", key=key[:60]).start()

    async def test_a_stuck_function_does_not_prevent_the_exit(self) -> None:
        released = threading.Event()
        self.addCleanup(released.set)
        stuck = Node(URL, fetch_pass=lambda _: released.wait(), start_timeout=0.5)

        with self.assertRaises(meetpoint.NoServer):
            await soon(asyncio.to_thread(asyncio.run, stuck.start()))

    async def test_the_next_pass_is_fetched(self) -> None:
        asked: asyncio.Queue[str] = asyncio.Queue()

        async def fetch(node_id: str, seconds: int) -> str:
            asked.put_nowait(node_id)
            return sign("ann", node_id, seconds)

        async with Node(URL, fetch_pass=lambda node_id: fetch(node_id, 4)) as ann:
            self.assertEqual([await soon(asked.get()) for _ in range(2)], [ann.id] * 2)

    async def test_failures_of_the_backend_are_named(self) -> None:
        cancelled = asyncio.Event()

        async def silent(_: str) -> None:
            try:
                await asyncio.Future()
            finally:
                cancelled.set()

        async def fails(fetch: object, cause: str) -> None:
            with self.assertRaisesRegex(meetpoint.NoServer, cause):
                await Node(URL, fetch_pass=fetch, start_timeout=1).start()

        await asyncio.gather(fails(int, "ValueError"), fails(str.encode, "not bytes"), fails(silent, "in time"))
        await soon(cancelled.wait())
        with self.assertRaises(meetpoint.ArgumentError):
            Node(URL, fetch_pass="a.b.c")

    async def test_the_pass_of_another_node_is_rejected(self) -> None:
        async with user("ann") as ann:
            with self.assertRaises(meetpoint.Rejected) as caught:
                await Node(URL, fetch_pass=lambda _: sign("ann", ann.id)).start()
        self.assertEqual(caught.exception.code, "bad_pass")


if __name__ == "__main__":
    unittest.main()
