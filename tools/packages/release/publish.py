"""Publishes the workspace's crates one at a time, each after its dependencies.

Versions that the registry already has are skipped, so you can resume an interrupted release by
running the same command again. If the registry reports a rate limit, the script waits and retries.
"""

import argparse
import graphlib
import json
import re
import subprocess
import sys
import time
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Any

from .shell import ROOT, Failure, run

# The default registry accepts one new crate in this interval. It applies if no time is reported.
DEFAULT_WAIT_S = 600
# The reported time is rounded down to a second, and our clock may be slightly ahead.
WAIT_MARGIN_S = 2
# A longer wait is not the usual rate limit, so the maintainer should look at it.
MAX_WAIT_S = 3600
# One wait is normally enough, unless the same account is also publishing elsewhere.
MAX_ATTEMPTS = 5

# Cargo only reports these conditions as text. It rejects a version that is in the registry's index,
# and the registry rejects one that was uploaded but has not reached the index yet.
ALREADY_PUBLISHED = re.compile(r"crate \S+@\S+ already exists on |crate version `\S+` is already uploaded")
RATE_LIMITED = re.compile(r"\(status 429\b|200 OK response, got 429\b")
RETRY_TIME = re.compile(r"try again after (\w{3}, \d+ \w{3} \d{4} [\d:]{8} GMT)")


@dataclass(frozen=True)
class Crate:
    """A version of a crate in the workspace."""

    name: str
    version: str

    def __str__(self) -> str:
        return f"{self.name} {self.version}"


def main() -> int:
    """Runs the command line, and returns the exit code."""
    arguments = parse()
    manifest = arguments.manifest_path.absolute()

    options = ["--manifest-path", str(manifest)]
    if arguments.registry:
        options += ["--registry", arguments.registry]
    if arguments.no_verify:
        options += ["--no-verify"]

    try:
        crates = publishing_order(manifest)
        for position, crate in enumerate(crates, start=1):
            print(f"[{position}/{len(crates)}] {crate}", flush=True)
            if not arguments.list:
                publish(crate, options)
    except (Failure, OSError) as error:
        print(f"tools/packages/publish-crates: {error}", file=sys.stderr)
        return error.exit_code if isinstance(error, Failure) else 1
    except KeyboardInterrupt:
        return 130

    return 0


def parse() -> argparse.Namespace:
    """Parses the command line."""
    parser = argparse.ArgumentParser(prog="tools/packages/publish-crates", description=__doc__)
    parser.add_argument("--list", action="store_true", help="print the order, and publish nothing")
    parser.add_argument("--registry", metavar="NAME", help="a registry from Cargo's configuration")
    parser.add_argument("--no-verify", action="store_true", help="do not compile the packaged crates")
    parser.add_argument(
        "--manifest-path",
        type=Path,
        default=ROOT / "Cargo.toml",
        metavar="PATH",
        help="the workspace's Cargo.toml (default: that of this checkout)",
    )
    return parser.parse_args()


def publishing_order(manifest: Path) -> list[Crate]:
    """Returns the crates that may be published, each after its dependencies."""
    output = run("cargo", "metadata", "--no-deps", "--format-version", "1", "--manifest-path", manifest)
    packages = {package["name"]: package for package in json.loads(output)["packages"] if package["publish"] != []}
    graph = {name: local_dependencies(packages[name]) for name in sorted(packages)}

    # An upload cannot be undone, so these mistakes must be found before the first one.
    for name, dependencies in graph.items():
        if private := [dependency for dependency in dependencies if dependency not in packages]:
            raise Failure(
                f"{name} depends on {private[0]}, which is not published: "
                "publish that crate too, or make it a dev-dependency without a version"
            )

    try:
        names = list(graphlib.TopologicalSorter(graph).static_order())
    except graphlib.CycleError as error:
        cycle = " -> ".join(reversed(error.args[1]))
        raise Failure(f"the dependencies form a cycle ({cycle}): remove the version of a dev-dependency") from error

    return [Crate(name, packages[name]["version"]) for name in names]


def local_dependencies(package: dict[str, Any]) -> list[str]:
    """Returns the workspace's crates that must be in the registry before this one."""
    # Cargo removes dev-dependencies without a version from the published manifest.
    return [
        dependency["name"]
        for dependency in package["dependencies"]
        if "path" in dependency and (dependency["kind"] != "dev" or dependency["req"] != "*")
    ]


def publish(crate: Crate, options: list[str]) -> None:
    """Publishes the crate unless the registry has it. Waits for as long as the rate limit requires."""
    for attempt in range(1, MAX_ATTEMPTS + 1):
        exit_code, output = cargo_publish(crate, options)
        if exit_code == 0:
            print(f"published {crate}", flush=True)
            return
        if ALREADY_PUBLISHED.search(output):
            print(f"skipped {crate}, which is already published", flush=True)
            return
        if not RATE_LIMITED.search(output):
            raise Failure(f"could not publish {crate}: fix the error above, and run this command again")

        wait_s = rate_limit_wait_s(output, time.time())
        if attempt == MAX_ATTEMPTS or wait_s > MAX_WAIT_S:
            break

        print(f"rate limited, retrying {crate} in {wait_s:.0f} seconds", flush=True)
        time.sleep(wait_s)

    raise Failure(f"{crate} is still rate limited after attempt {attempt}: run this command again later")


def cargo_publish(crate: Crate, options: list[str]) -> tuple[int, str]:
    """Runs `cargo publish`, and returns its exit code and its messages, which are also displayed."""
    command = ["cargo", "publish", "--locked", "--color", "never", "--package", crate.name, *options]
    lines = []

    with subprocess.Popen(command, cwd=ROOT, stderr=subprocess.PIPE, text=True, errors="replace") as cargo:
        for line in cargo.stderr or ():
            print(line, end="", file=sys.stderr, flush=True)
            lines.append(line)

    return cargo.returncode, "".join(lines)


def rate_limit_wait_s(output: str, now: float) -> float:
    """Returns how long to wait after Cargo has reported a rate limit with this output."""
    match = RETRY_TIME.search(output)
    if match is None:
        return DEFAULT_WAIT_S

    try:
        remaining_s = parsedate_to_datetime(match[1]).timestamp() - now
    except ValueError:
        return DEFAULT_WAIT_S

    return max(remaining_s, 0) + WAIT_MARGIN_S
