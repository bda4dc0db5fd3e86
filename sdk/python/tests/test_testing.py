"""Tests the test server and its fixtures, and runs the Python code of the testing guide."""

import asyncio
import http.client
import json
import re
import subprocess
import sys
from pathlib import Path

import meetpoint
import pytest
from meetpoint.testing import TestServer

GUIDE = Path(__file__).resolve().parents[3] / "docs/guides/testing.md"

NODE_PROGRAM = """
import asyncio, sys, meetpoint

async def main(url, token):
    async with meetpoint.Node(url, name="child", join_token=token, udp_addr="127.0.0.1:0") as node:
        events = node.events()
        print("joined", flush=True)
        async for event in events:
            if isinstance(event, meetpoint.Disconnected):
                return

asyncio.run(main(*sys.argv[1:]))
"""


async def path_kind(server: TestServer) -> str:
    """Connects two new nodes, and returns the kind of their path."""
    async with server.node("alice") as alice, server.node("bob"):
        return (await alice.connect("bob")).path.kind


def test_the_guide_passes(tmp_path: Path) -> None:
    page = GUIDE.read_text()
    files = re.findall(r"<!-- file: (\S+) -->\n```python\n(.*?)```", page, re.DOTALL)
    assert len(files) == page.count("```python")
    for name, code in files:
        (tmp_path / name).write_text(code)

    subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, check=True)

    without_pytest = "import sys, unittest; sys.modules['pytest'] = None; unittest.main('test_with_unittest')"
    subprocess.run([sys.executable, "-c", without_pytest], cwd=tmp_path, check=True)


def test_fixtures_work_with_asyncio_run(meetpoint_server: TestServer, meetpoint_relay_server: TestServer) -> None:
    assert asyncio.run(path_kind(meetpoint_server)) == "direct"
    assert asyncio.run(path_kind(meetpoint_relay_server)) == "relayed"


def test_the_environment_is_ignored(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("MEETPOINT_SEEDS", "MEETPOINT_CONFIG", "MEETPOINT_MAX_NODES", "https_proxy", "ALL_PROXY"):
        monkeypatch.setenv(name, "invalid://")

    with TestServer(relay_only=True) as server:
        assert asyncio.run(path_kind(server)) == "relayed"


@pytest.mark.asyncio
async def test_a_failing_block_stops_nodes_and_deletes_data(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    server = TestServer()
    _never_started = server.node("bob")
    alice = await server.node("alice").start()
    events = alice.events()
    assert list(tmp_path.iterdir())

    with pytest.raises(KeyError), server:
        raise KeyError

    assert not list(tmp_path.iterdir())
    assert isinstance([event async for event in events][-1], meetpoint.Left)


@pytest.mark.asyncio
async def test_many_nodes_join_and_appear_in_the_api(meetpoint_server: TestServer) -> None:
    server = meetpoint_server
    nodes = await asyncio.gather(*(server.node(f"node-{number}").start() for number in range(50)))

    api = http.client.HTTPConnection(server.url.removeprefix("http://"))
    api.request("GET", "/v1/clusters/default/nodes", headers={"Authorization": f"Bearer {server.admin_token}"})
    assert len(json.load(api.getresponse())["items"]) == len(nodes)
    api.close()


def test_a_subprocess_can_be_disconnected(meetpoint_server: TestServer) -> None:
    server = meetpoint_server
    command = [sys.executable, "-c", NODE_PROGRAM, server.node_url("child"), server.join_token]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as child:
        assert child.stdout is not None
        assert child.stdout.readline() == "joined\n"

        server.disconnect("child")
        assert child.wait() == 0


def test_flags_override_the_defaults() -> None:
    token = "a-token-chosen-by-the-test"
    with TestServer(flags=["--relay-rate=100k", "--limit-rest", "5/60s", "--admin-token", token]) as server:
        assert server.admin_token == token


def test_mistakes_are_reported(meetpoint_server: TestServer) -> None:
    with pytest.raises(meetpoint.StartError, match="--no-such-flag"):
        TestServer(flags=["--no-such-flag"])
    with pytest.raises(meetpoint.ArgumentError, match="must be a list"):
        TestServer(flags="--open-join")
    with pytest.raises(meetpoint.ArgumentError, match="nobody"):
        meetpoint_server.disconnect("nobody")

    meetpoint_server.close()
    with pytest.raises(meetpoint.Error, match="closed"):
        meetpoint_server.node("alice")
