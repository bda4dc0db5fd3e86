"""Tests publish-crates with the real Cargo, a small workspace and a mock registry on loopback."""

import hashlib
import io
import json
import os
import struct
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from contextlib import redirect_stderr, redirect_stdout
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from unittest import mock

from release import publish
from release.shell import PACKAGES

# This only detects a hang.
TIMEOUT_S = 120
SCRIPT = PACKAGES / "publish-crates"

# The order of publishing is the reverse of the alphabetical one.
WORKSPACE = {
    "alpha": '[dependencies]\nbeta = { path = "../beta", version = "1", registry = "mock", optional = true }',
    "beta": '[dev-dependencies]\ngamma = { path = "../gamma", version = "1", registry = "mock" }',
    "gamma": '[dev-dependencies]\nalpha = { path = "../alpha" }\nprivate = { path = "../private" }',
    "private": "",
}
ORDER = ["gamma", "beta", "alpha"]


class Registry(ThreadingHTTPServer):
    """A sparse index, and the route that accepts uploads."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.index: dict[str, object] = {}
        self.uploads: list[tuple[str, float]] = []
        # The status and the message with which the next uploads of each crate are rejected.
        self.rejections: dict[str, list[tuple[int, str]]] = {}

    def uploaded_names(self) -> list[str]:
        return [name for name, _ in self.uploads]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Registry

    def do_GET(self) -> None:
        name = self.path.rsplit("/", 1)[1]
        if name == "config.json":
            self.respond(200, {"dl": f"{self.server.url}/download", "api": self.server.url})
        elif name in self.server.index:
            self.respond(200, self.server.index[name])
        else:
            self.respond(404, {})

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        (size,) = struct.unpack_from("<I", body)
        crate = json.loads(body[4 : 4 + size])
        name = crate["name"]
        self.server.uploads.append((name, time.time()))

        if rejections := self.server.rejections.get(name):
            status, message = rejections.pop(0)
            self.respond(status, {"errors": [{"detail": message}]})
            return

        checksum = hashlib.sha256(body[8 + size :]).hexdigest()
        self.server.index[name] = {"name": name, "vers": crate["vers"], "cksum": checksum, "deps": [], "features": {}}
        self.respond(200, {})

    def respond(self, status: int, value: object) -> None:
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


def rate_limit(until: float) -> tuple[int, str]:
    return 429, f"Too many new crates. Please try again after {formatdate(until, usegmt=True)} and see the manual."


class Publishing(unittest.TestCase):
    def setUp(self) -> None:
        self.registry = self.enterContext(Registry())
        threading.Thread(target=self.registry.serve_forever, daemon=True).start()
        self.addCleanup(self.registry.shutdown)

        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.manifest = self.directory / "workspace/Cargo.toml"
        self.arguments = ["--manifest-path", str(self.manifest), "--registry", "mock", "--no-verify"]

        # Cargo must not see the user's credentials, proxies or registries.
        environment = {name: value for name, value in os.environ.items() if name.startswith("RUSTUP_")}
        environment.setdefault("RUSTUP_HOME", str(Path.home() / ".rustup"))
        environment |= {
            "PATH": os.environ["PATH"],
            "PYTHONDONTWRITEBYTECODE": "1",
            "HOME": str(self.directory),
            "CARGO_HOME": str(self.directory / "cargo"),
            "CARGO_REGISTRIES_MOCK_INDEX": f"sparse+{self.registry.url}/index/",
            "CARGO_REGISTRIES_MOCK_TOKEN": "token",
        }
        self.enterContext(mock.patch.dict(os.environ, environment, clear=True))
        self.write_workspace(WORKSPACE)

    def write_workspace(self, crates: dict[str, str]) -> None:
        for name, dependencies in crates.items():
            directory = self.manifest.parent / name
            (directory / "src").mkdir(parents=True, exist_ok=True)
            (directory / "src/lib.rs").touch()

            # Cargo refuses to send these crates to any other registry.
            registries = "false" if name == "private" else '["mock"]'
            package = f'[package]\nname = "{name}"\nversion = "1.0.0"\nedition = "2024"\npublish = {registries}'
            (directory / "Cargo.toml").write_text(f"{package}\n{dependencies}\n")

        self.manifest.write_text(f'[workspace]\nresolver = "3"\nmembers = {json.dumps(list(crates))}\n')
        command = ["cargo", "generate-lockfile", "--quiet", "--offline", "--manifest-path", str(self.manifest)]
        subprocess.run(command, check=True, timeout=TIMEOUT_S)

    def run_script(self, *arguments: str, exit_code: int = 0) -> str:
        command = [sys.executable, str(SCRIPT), *arguments]
        result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=TIMEOUT_S)

        output = result.stdout + result.stderr
        self.assertEqual(result.returncode, exit_code, output)
        return output

    def run_without_sleeping(self, exit_code: int) -> list[float]:
        """Runs the script in this process, and returns the duration of each wait."""
        waits: list[float] = []
        output = io.StringIO()
        with (
            mock.patch.object(publish, "time", mock.Mock(time=time.time, sleep=waits.append)),
            mock.patch.object(sys, "argv", [SCRIPT.name, *self.arguments]),
            redirect_stdout(output),
            redirect_stderr(output),
        ):
            self.assertEqual(publish.main(), exit_code, output.getvalue())

        return waits

    def test_crates_are_published_after_their_dependencies(self) -> None:
        self.run_script(*self.arguments)
        self.assertEqual(self.registry.uploaded_names(), ORDER)

    def test_list_publishes_nothing(self) -> None:
        output = self.run_script(*self.arguments, "--list")
        self.assertEqual([line.split()[1] for line in output.splitlines()], ORDER)
        self.assertEqual(self.registry.uploads, [])

    def test_a_failed_run_can_be_resumed(self) -> None:
        self.registry.rejections["beta"] = [(403, "the token has expired")]
        output = self.run_script(*self.arguments, exit_code=1)
        self.assertIn("the token has expired", output)
        self.assertEqual(self.registry.uploaded_names(), ["gamma", "beta"])

        self.assertIn("skipped gamma 1.0.0", self.run_script(*self.arguments))
        self.assertEqual(self.registry.uploaded_names(), ["gamma", "beta", "beta", "alpha"])

    def test_a_version_that_has_not_reached_the_index_is_skipped(self) -> None:
        self.registry.rejections["alpha"] = [(400, "crate version `1.0.0` is already uploaded")]
        self.assertIn("skipped alpha 1.0.0", self.run_script(*self.arguments))

    def test_the_upload_is_repeated_after_the_reported_time(self) -> None:
        until = time.time() + 4
        self.registry.rejections["gamma"] = [rate_limit(until)]
        self.run_script(*self.arguments)

        self.assertEqual(self.registry.uploaded_names(), ["gamma", *ORDER])
        self.assertGreaterEqual(self.registry.uploads[1][1], until)

    def test_a_rate_limit_without_a_time_is_retried_a_limited_number_of_times(self) -> None:
        self.registry.rejections["gamma"] = [(429, "slow down")] * publish.MAX_ATTEMPTS
        waits = self.run_without_sleeping(exit_code=1)

        self.assertEqual(waits, [publish.DEFAULT_WAIT_S] * (publish.MAX_ATTEMPTS - 1))
        self.assertEqual(self.registry.index, {})

    def test_an_unusually_long_wait_stops_the_run(self) -> None:
        self.registry.rejections["gamma"] = [rate_limit(time.time() + 2 * publish.MAX_WAIT_S)]
        self.assertEqual(self.run_without_sleeping(exit_code=1), [])

    def test_an_impossible_order_is_reported_before_any_upload(self) -> None:
        for dependency, message in (("alpha", "form a cycle"), ("private", "depends on private")):
            line = f'{dependency} = {{ path = "../{dependency}", version = "1", registry = "mock" }}'
            self.write_workspace(WORKSPACE | {"beta": f"[dev-dependencies]\n{line}"})

            self.assertIn(message, self.run_script(*self.arguments, exit_code=1))
            self.assertEqual(self.registry.uploads, [])

    def test_this_repository_has_a_publishing_order(self) -> None:
        names = [line.split()[1] for line in self.run_script("--list").splitlines()]
        self.assertLess(names.index("meetpoint"), names.index("meetpoint-cli"))
        self.assertNotIn("meetpoint-test-support", names)
