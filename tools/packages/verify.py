"""Runs the files of a release that are meant for this machine.

Starts the release's server on loopback. Then it installs each package in a temporary directory,
and sends data between two nodes. Packages that the release does not contain are reported.
"""

import argparse
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from release.downloads import extension
from release.systems import SYSTEMS, System, host_name

PROGRAMS = Path(__file__).resolve().parent / "tests"
# Each step takes seconds on an idle machine.
TIMEOUT_S = 300
WHEEL_PLATFORMS = {
    "linux-x86_64": "manylinux*_x86_64",
    "linux-aarch64": "manylinux*_aarch64",
    "windows-x86_64": "win_amd64",
    "macos-aarch64": "macosx*_arm64",
    "macos-x86_64": "macosx*_x86_64",
}


def main() -> int:
    """Runs the command line, and returns the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path, help="the release's files, such as dist/release")
    release = parser.parse_args().directory.resolve()

    system = SYSTEMS.get(host_name())
    archive = next(release.glob(f"meetpoint-*-{host_name()}.*"), None)
    if not system or not archive:
        sys.exit(f"{release} contains no binary for {host_name()}, so there is no server to test with")

    checks = {
        f"meetpoint-*-{WHEEL_PLATFORMS[system.name]}.whl": check_wheel,
        f"meetpoint_client-*-{WHEEL_PLATFORMS[system.name]}.whl": check_wheel,
        f"libmeetpoint-*-{system.name}{extension(system)}": check_c_library,
        "meetpoint-*.tgz": check_addon,
    }
    exit_code = 0
    with server(archive, system) as settings:
        for pattern, check in checks.items():
            if not (file := next(release.glob(pattern), None)):
                print(f"not tested: {pattern} (not in this release)", flush=True)
                continue

            try:
                with tempfile.TemporaryDirectory() as directory:
                    check(file, Path(directory), settings)
                print(f"ok: {file.name}", flush=True)
            except (subprocess.SubprocessError, OSError) as error:
                print(f"FAILED: {file.name}: {error}", flush=True)
                exit_code = 1
    return exit_code


@contextmanager
def server(archive: Path, system: System) -> Iterator[list[str]]:
    """Runs the server in a binary archive, and yields its URL and join token."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]

    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        shutil.unpack_archive(archive, directory)
        [binary] = Path(directory).glob(f"*/{system.program}")
        token = Path(directory, "meetpoint-data/join-token")
        flags = [f"--http=127.0.0.1:{port}", "--stun=127.0.0.1:0", "--stun-tcp=off", "--stun-tls=off"]

        with subprocess.Popen([binary, "serve", *flags], cwd=directory) as process:
            try:
                wait_until_ready(process, port, token)
                yield [f"https://127.0.0.1:{port}", token.read_text().strip()]
            finally:
                process.kill()


def wait_until_ready(process: subprocess.Popen[bytes], port: int, token: Path) -> None:
    """Waits until the server listens and has written its join token."""
    deadline = time.monotonic() + TIMEOUT_S
    while process.poll() is None and time.monotonic() < deadline:
        with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
            if token.read_text():
                return
        time.sleep(0.1)

    sys.exit("the server did not start; see its output above")


def check_wheel(wheel: Path, directory: Path, settings: list[str]) -> None:
    """Installs a wheel with pip, and uses it."""
    run(sys.executable, "-m", "pip", "install", "--quiet", "--no-index", "--target", directory, wheel)
    program = shutil.copy(PROGRAMS / "use_wheel.py", directory)
    run(sys.executable, program, *settings, wheel.name.split("-")[0])


def check_c_library(archive: Path, directory: Path, settings: list[str]) -> None:
    """Extracts the C library, and uses the shared one."""
    shutil.unpack_archive(archive, directory)
    [library] = directory.rglob(SYSTEMS[host_name()].library("meetpoint"))
    run(sys.executable, PROGRAMS / "use_c_library.py", *settings, library)


def check_addon(tarball: Path, directory: Path, settings: list[str]) -> None:
    """Extracts the npm package, and uses it without the WebAssembly fallback."""
    shutil.unpack_archive(tarball, directory / "node_modules")
    (directory / "node_modules/package").rename(directory / "node_modules/meetpoint")
    run("node", shutil.copy(PROGRAMS / "use_addon.mjs", directory), *settings)


def run(*command: str | Path) -> None:
    """Runs a command, and raises an exception if it fails or hangs."""
    subprocess.run(command, check=True, timeout=TIMEOUT_S)


if __name__ == "__main__":
    sys.exit(main())
