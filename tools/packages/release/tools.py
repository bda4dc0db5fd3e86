"""Installs the pinned tools of tools/packages/tools into a cache outside of the checkout."""

import fcntl
import hashlib
import os
import shutil
import sys
from pathlib import Path

from .shell import PACKAGES, Failure, MissingTool, run


def environment(name: str) -> Path:
    """The `bin` folder of a Python environment with the packages of tools/NAME.txt."""
    requirements = PACKAGES / "tools" / f"{name}.txt"
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute() / "meetpoint"
    venv = cache / f"{name}-{hashlib.sha256(requirements.read_bytes()).hexdigest()[:16]}"
    cache.mkdir(parents=True, exist_ok=True)
    # Builds for several systems may start at the same time.
    with open(cache / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (venv / "whole").exists():
            print(f"installing {requirements.name} to {venv}", flush=True)
            shutil.rmtree(venv, ignore_errors=True)
            try:
                run(sys.executable, "-m", "venv", venv)
                run(venv / "bin/python", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--requirement", requirements)
            except Failure as error:
                raise MissingTool(f"tools/packages/tools/{requirements.name} can't be installed: it needs Python with venv and pip") from error
            (venv / "whole").touch()
    return venv / "bin"


def certificate_authorities() -> bytes:
    """Mozilla's list in PEM. The list of the build machine may contain private authorities, and differs between machines."""
    return Path(run(environment("authorities") / "python", "-m", "certifi").decode().strip()).read_bytes()
