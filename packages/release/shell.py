"""The places of the checkout, other programs, and how failures and omissions are reported."""

import os
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ROOT / "packages"


class Failure(Exception):
    """Ends the build. The message is for the user."""

    exit_code = 1


class MissingTool(Failure):
    """This machine lacks a tool that can't be installed."""

    exit_code = 3


def run(*command: str | Path, env: Mapping[str, str] | None = None) -> bytes:
    """Runs a program in the checkout and returns its standard output. `env` replaces the environment."""
    if not shutil.which(command[0], path=(env or os.environ).get("PATH")):
        raise MissingTool(f"needs {command[0]}")
    result = subprocess.run(command, cwd=ROOT, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, check=False)
    if result.returncode != 0:
        raise Failure(f"exit code {result.returncode}: {' '.join(map(str, command))}")
    return result.stdout


def empty_folder(folder: Path) -> Path:
    """Creates the folder, without what an earlier run has left there."""
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir(parents=True)
    return folder


def left_out(what: str, why: str) -> None:
    """Reports a part of the release that is not made."""
    print(f"left out: {what}: {why}", flush=True)
