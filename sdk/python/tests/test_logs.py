"""Logs as a program uses them, with the server at MEETPOINT_URL, whose token is MEETPOINT_TOKEN."""

from __future__ import annotations

import asyncio
import time
import unittest
from dataclasses import replace

from test_cluster import soon
from test_meetpoint import TOKEN, URL

from meetpoint import ArgumentError, Node
from meetpoint.logs import Aside, Conflict, DeadLetter, EntriesMissed, GroupSettings, LogError, LogFull, Settings


class Logs(unittest.IsolatedAsyncioTestCase):
    """A node with a new log."""

    async def asyncSetUp(self) -> None:
        self.node = await Node(URL, name="writer", join_token=TOKEN).start()
        self.log = await self.node.log(self._testMethodName)

    async def asyncTearDown(self) -> None:
        await self.node.leave()

    async def test_entries_are_read_in_order(self) -> None:
        payloads = [b"%d\xff" % number for number in range(3000)]
        self.assertEqual(await self.log.append_all(payloads), list(range(1, 3001)))
        self.assertEqual([entry.payload async for entry in await self.log.read_from(follow=False)], payloads)
        new = await self.log.read_new()
        # A wait that is cancelled loses nothing.
        with self.assertRaises(asyncio.TimeoutError):
            await asyncio.wait_for(new.__anext__(), 0.05)
        for _ in range(2):
            self.assertEqual(await self.log.append("a text", key="k", id="once", expect=3001), 3001)
        entry = await soon(new.__anext__())
        self.assertEqual((entry.number, entry.key, entry.payload, new.age), (3001, "k", b"a text", None))
        self.assertAlmostEqual(entry.at, time.time(), delta=60)
        with self.assertRaises(Conflict) as raised:
            await self.log.append("late", expect=3001)
        self.assertEqual(raised.exception.next, 3002)
        await self.node.leave()
        self.assertEqual([entry async for entry in new], [])

    async def test_retention_is_set_and_reported(self) -> None:
        seven_years = 7 * 365 * 86_400
        await self.log.configure(Settings(max_age=seven_years))
        await self.log.append_all("abc")
        await self.log.trim_before(3)
        reader = await self.log.read_from(1)
        with self.assertRaises(EntriesMissed) as raised:
            await reader.__anext__()
        self.assertEqual((raised.exception.first, raised.exception.last), (1, 2))
        self.assertEqual((await reader.__anext__()).payload, b"c")
        await self.log.configure(replace((await self.log.info()).settings, max_bytes=40, refuse_when_full=True))
        with self.assertRaises(LogFull):
            await self.log.append("d")
        info = next(info for info in await self.node.logs() if info.name == self.log.name)
        self.assertEqual((info.first, info.last, info.settings), (3, 3, Settings(seven_years, 40, True)))
        for mistake in (self.node.log("two words"), self.log.configure(Settings(max_age=-1))):
            with self.assertRaises(ArgumentError):
                await mistake
        await self.log.delete()
        with self.assertRaisesRegex(LogError, r"log \S+ does not exist"):
            await soon(reader.__anext__())

    async def test_a_block_settles_its_job(self) -> None:
        await self.log.append_all(["good", "bad", "own"])
        await (await self.log.group("billing", GroupSettings(max_failures=1))).aclose()
        # A reader without settings leaves those of the group.
        billing = await self.log.group("billing")
        async with await soon(billing.__anext__()) as job:
            self.assertEqual((job.number, job.payload, job.failures), (1, b"good", 0))
        with self.assertRaises(OSError):
            async with await soon(billing.__anext__()):
                raise OSError("no file \udcff")
        async with await soon(billing.__anext__()) as job:
            await job.fail("its own reason")
        self.assertEqual(await self.log.dead_letters("billing"), [DeadLetter(2, 1, "OSError: no file ?"), DeadLetter(3, 1, "its own reason")])
        await self.log.dismiss("billing", 3)
        self.assertEqual(await self.log.aside("billing"), [Aside(2, 1, "OSError: no file ?")], "the former names")
        await self.log.retry("billing", None)
        await (await soon(billing.__anext__())).retry_after(0.01)
        await (await soon(billing.__anext__())).ack()
        group = (await self.log.info()).groups["billing"]
        self.assertEqual((group.behind, group.aside, group.readers), (0, 0, 1))
        await self.log.delete_group("billing")
        with self.assertRaisesRegex(LogError, "group billing does not exist"):
            await soon(billing.__anext__())

    async def test_a_cancelled_worker_counts_no_failure(self) -> None:
        await self.log.append("before")
        begun = asyncio.Event()
        first = await self.log.group("billing", GroupSettings(start=None, max_failures=1))

        async def work() -> None:
            async with first, await first.__anext__():
                begun.set()
                await asyncio.Future()

        worker = asyncio.ensure_future(work())
        await self.log.append("long")
        await soon(begun.wait())
        worker.cancel()
        async with await soon((await self.log.group("billing")).__anext__()) as job:
            self.assertEqual((job.payload, job.failures), (b"long", 0))


if __name__ == "__main__":
    unittest.main()
