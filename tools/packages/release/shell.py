"""The places of the checkout, other programs, and how failures and omissions are reported."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PACKAGES = ROOT / "tools/packages"
# How the names of all files of a release begin.
OWN_FILES = ("libmeetpoint-", "meetpoint-", "meetpoint_", "meetpoint.rb", "Meetpoint.", "SHA256SUMS", "release.json")


class Failure(Exception):
    """Ends the build. The message is for the user."""

    exit_code = 1


class MissingTool(Failure):
    """This machine lacks a tool that can't be installed."""

    exit_code = 3


def run(*command: str | Path, env: Mapping[str, str] | None = None, cwd: Path = ROOT) -> bytes:
    """Runs a program in the checkout and returns its standard output. `env` replaces the environment."""
    if not shutil.which(command[0], path=(env or os.environ).get("PATH")):
        raise MissingTool(f"needs {command[0]}")
    result = subprocess.run(command, cwd=cwd, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, check=False)
    if result.returncode != 0:
        raise Failure(f"exit code {result.returncode}: {' '.join(map(str, command))}")
    return result.stdout


def empty_folder(folder: Path) -> Path:
    """Creates the folder, or deletes what an earlier run has left there. Fails, and deletes nothing, if it has other files."""
    folder.mkdir(parents=True, exist_ok=True)
    files = sorted(folder.iterdir())
    for file in files:
        if not file.is_file() or not file.name.startswith(OWN_FILES):
            raise Failure(f"{folder} would be replaced, but {file.name} in it is no file of a release: choose another --out")
    for file in files:
        file.unlink()
    return folder


def left_out(what: str, why: str) -> None:
    """Reports a part of the release that is not made."""
    print(f"left out: {what}: {why}", flush=True)
