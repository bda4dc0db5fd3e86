"""Tests the state of a node, and the serving loops after it has shut down.

test_meetpoint.py runs this file with sdk/bindings/tests/with-own-server.
"""

from __future__ import annotations

import asyncio
import os
import subprocess
import unittest

import meetpoint
import uvicorn
from meetpoint import CloseReason, Cluster, NodeEnded
from meetpoint.uvicorn import Server
from test_http import app
from test_meetpoint import STEP_TIMEOUT_S, TOKEN, URL, node

REMOVED = "removed: the operator removed this node"


def operate(*command):
    subprocess.run([os.environ["CLI"], *command], check=True, stdout=subprocess.DEVNULL)


def soon(operation):
    return asyncio.wait_for(operation, STEP_TIMEOUT_S)


async def collect(items):
    return [item async for item in items]


async def find(states, server):
    async for state in states:
        if state.server == server:
            return state
    raise AssertionError(f"no state is {server}")


class State(unittest.IsolatedAsyncioTestCase):
    async def test_the_state_follows_an_upgrade_an_outage_and_a_shutdown(self):
        async with node("alice") as alice:
            states = alice.states()
            first = await states.__anext__()
            self.assertEqual((first.server, first.reason, first.network), ("connected", None, "PRIVATE"))
            self.assertEqual((first.public_address, first.nat, first.is_upgraded), (None, None, False))
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(alice.wait_until_upgraded(), 0.01)

            operate("seeds", "put", os.environ["PUBLIC_SEED"])
            self.addCleanup(operate, "seeds", "delete", "main")
            upgraded = await soon(alice.wait_until_upgraded())
            self.assertEqual((upgraded.network, upgraded.is_upgraded), ("PUBLIC", True))
            self.assertIn(upgraded.reachability, ("hole_punching", "public"))
            self.assertIn(upgraded.public_address.split(":")[0], os.environ["PUBLIC_SEED"])
            while not alice.state.nat:
                await soon(states.__anext__())
            self.assertIn("mapping", alice.state.nat)

            await alice.suspend()
            away = await soon(find(states, "disconnected"))
            self.assertEqual((away.network, away.is_upgraded), ("PUBLIC", False))
            self.assertTrue(away.reason)
            waiting = asyncio.create_task(alice.wait_until_upgraded())

        with self.assertRaisesRegex(NodeEnded, "has left the cluster"):
            await soon(waiting)
        self.assertEqual(alice.state.server, "ended")
        self.assertEqual((await soon(collect(states)))[-1], alice.state)


class ServingLoops(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        self.reported = asyncio.Queue()
        asyncio.get_running_loop().set_exception_handler(lambda _, context: self.reported.put_nowait(context))

    async def start_loops(self, owner):
        """Starts each kind of serving loop, and a listener that nothing waits for."""
        room = await owner.room(owner.name)
        log = await owner.log(owner.name)
        server = Server(owner, "http", uvicorn.Config(app, log_level="error"))
        await owner.listen("unwatched", print)

        loops = {
            "accept": owner.accept(),
            "protocol": owner.protocol("idle/1").accept(),
            "serve_forever": (await owner.listen("first", print)).serve_forever(),
            "wait_closed": (await owner.create_server(asyncio.Protocol, "second")).wait_closed(),
            "uvicorn": server.serve(),
            "room": collect(room),
            "channel": collect(room.channel("chat")),
            "reader": collect(await log.read_from(1)),
            "group": collect(await log.group("workers")),
        }
        tasks = {name: asyncio.create_task(loop) for name, loop in loops.items()}

        while not server.started and not tasks["uvicorn"].done():
            await asyncio.sleep(0.01)
        return tasks

    async def start_member_loops(self, member):
        """Starts each kind of loop of a cluster member, and a handler."""
        await member.service("work", print)

        loops = {
            "receive": member.receive("job"),
            "subscribe": await member.subscribe("news"),
            "state": member.state.watch(),
        }
        return {name: asyncio.create_task(collect(loop)) for name, loop in loops.items()}

    async def expect_removal(self, tasks):
        for name, task in tasks.items():
            with self.subTest(name):
                with self.assertRaisesRegex(NodeEnded, REMOVED) as caught:
                    await soon(task)
                self.assertEqual(caught.exception.code, "removed")
                self.assertIs(caught.exception.close_reason, CloseReason.REMOVED)

        self.assertIn(REMOVED, str((await soon(self.reported.get()))["exception"]))
        self.assertTrue(self.reported.empty())

    async def test_they_stop_quietly_when_the_node_leaves(self):
        async with node("leaving") as owner:
            tasks = await self.start_loops(owner)

        self.assertFalse(any(await soon(asyncio.gather(*tasks.values()))))
        self.assertTrue(self.reported.empty())

    async def test_they_raise_when_the_node_is_removed(self):
        async with node("doomed") as owner:
            tasks = await self.start_loops(owner)
            tasks["listener"] = asyncio.create_task((await owner.listen("manual")).accept())
            tasks["upgrade"] = asyncio.create_task(owner.wait_until_upgraded())
            async with await owner.room("earlier") as earlier:
                closed = earlier.channel("chat")

            operate("nodes", "delete", owner.id)
            await self.expect_removal(tasks)

        self.assertFalse(app.state.is_running)
        self.assertEqual(await collect(closed), [])
        self.assertIn(REMOVED, owner.state.reason)
        self.assertIsInstance((await collect(owner.events()))[-1], meetpoint.RejectedEvent)

    async def test_a_cluster_member_follows_the_same_rule(self):
        async with Cluster("stopping", server=URL, join_token=TOKEN) as member:
            tasks = await self.start_member_loops(member)
        self.assertFalse(any(await soon(asyncio.gather(*tasks.values()))))

        async with Cluster("member", server=URL, join_token=TOKEN) as member:
            tasks = await self.start_member_loops(member)
            operate("nodes", "delete", member.node.id)
            await self.expect_removal(tasks)


if __name__ == "__main__":
    unittest.main()
