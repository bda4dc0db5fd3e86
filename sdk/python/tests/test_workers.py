"""Tests delivery from processes that are exiting. The environment is that of test_dial.py."""

from __future__ import annotations

import asyncio
import multiprocessing
import os
import signal
import sys
import threading
import unittest
from collections.abc import Callable

import meetpoint
from test_dial import PAYLOAD, TwoNodes, node

# The SDK accepts this much immediately, long before it has sent it.
BURST = PAYLOAD[:200_000]
# Dropping a node would also deliver its data.
KEPT: list[object] = []


async def write(data: bytes) -> tuple[meetpoint.Node, asyncio.StreamWriter]:
    worker = await node(f"worker-{os.getpid()}").start()
    _, writer = await worker.dial("acceptor", "test")
    KEPT.extend([worker, writer])

    writer.write(data)
    return worker, writer


def write_and_return() -> None:
    async def work() -> None:
        worker, _ = await write(PAYLOAD)
        send = await (await worker.connect("acceptor")).open_uni()
        await send.write(PAYLOAD)
        await send.finish()

    asyncio.run(work())


def write_in_a_thread_that_outlives_the_target() -> None:
    def work() -> None:
        threading.main_thread().join()
        write_and_return()

    KEPT.append(asyncio.run(node(f"first-{os.getpid()}").start()))
    threading.Thread(target=work).start()


def close_and_die() -> None:
    async def work() -> None:
        _, writer = await write(BURST)
        writer.close()
        await writer.wait_closed()
        os._exit(0)

    asyncio.run(work())


def listen_forever() -> None:
    KEPT.append(asyncio.run(node("frozen", listen="test").start()))
    threading.Event().wait()


def run(method: str, target: Callable[..., None], *arguments: object) -> None:
    process = multiprocessing.get_context(method).Process(target=target, args=arguments)
    process.start()
    process.join()
    assert process.exitcode == 0


async def run_script(script: str) -> asyncio.subprocess.Process:
    return await asyncio.create_subprocess_exec(
        sys.executable, "-Bc", script, cwd=os.path.dirname(__file__), stderr=asyncio.subprocess.PIPE
    )


class Workers(TwoNodes):
    async def expect_stream(self) -> None:
        reader, _ = await self.accept()
        await self.expect_payload(reader)

    async def expect_connection(self) -> None:
        connection = await self.acceptor.accept()
        await self.expect_payload(await connection.accept_uni())

    async def expect_both(self, method: str, target: Callable[[], None]) -> None:
        # This process has nodes, so another one has to do the forking.
        worker = asyncio.to_thread(run, "spawn", run, method, target)
        await asyncio.gather(worker, self.expect_stream(), self.expect_connection())

    async def test_every_start_method_delivers(self) -> None:
        for method in multiprocessing.get_all_start_methods():
            with self.subTest(method):
                await self.expect_both(method, write_and_return)

    async def test_nodes_keep_working_until_the_last_thread_exits(self) -> None:
        await self.expect_both("fork", write_in_a_thread_that_outlives_the_target)

    async def test_earlier_exit_handlers_can_still_use_a_node(self) -> None:
        child = await run_script(
            "import atexit; atexit.register(lambda: t.write_and_return()); import test_workers as t"
        )
        await asyncio.gather(child.communicate(), self.expect_stream(), self.expect_connection())

    async def test_a_signal_interrupts_the_delivery_at_exit(self) -> None:
        child = await run_script(
            "from test_workers import *; asyncio.run(write(PAYLOAD * 10));"
            "signal.signal(signal.SIGALRM, signal.default_int_handler); signal.alarm(1)"
        )
        _, writer = await self.accept()

        _, errors = await child.communicate()
        self.assertIn(b"KeyboardInterrupt", errors)
        # The stream would have been aborted if the child had waited for the stall timeout.
        self.assertIsNone(writer.get_extra_info("close_reason"))

    async def test_a_process_can_die_after_wait_closed(self) -> None:
        worker = asyncio.to_thread(run, "spawn", close_and_die)
        _, (reader, _) = await asyncio.gather(worker, self.accept())
        self.assertTrue(await reader.read() == BURST)

    async def test_wait_closed_raises_if_the_data_was_not_delivered(self) -> None:
        peer = multiprocessing.get_context("spawn").Process(target=listen_forever)
        peer.start()
        self.addCleanup(peer.join)
        self.addCleanup(peer.kill)

        async with node("impatient", linger=0.1) as impatient:
            _, writer = await impatient.dial_when_present("frozen", "test")
            os.kill(peer.pid, signal.SIGSTOP)
            await asyncio.to_thread(os.waitpid, peer.pid, os.WUNTRACED)

            writer.write(b"lost")
            writer.close()
            with self.assertRaises(ConnectionAbortedError):
                await writer.wait_closed()


if __name__ == "__main__":
    unittest.main()
