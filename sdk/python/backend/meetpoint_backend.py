"""The build backend (PEP 517). It generates the license notices, and then calls maturin."""

import os
import sys
from importlib import import_module
from pathlib import Path
from typing import NoReturn

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "tools/packages"))

from release import notices
from release.shell import MissingTool


def build_wheel(*args: object, **kwargs: object) -> str:
    """Builds the wheel of the project in the working directory."""
    write_notices()

    os.environ["MATURIN_NO_MISSING_BUILD_BACKEND_WARNING"] = "1"
    return str(import_module("maturin").build_wheel(*args, **kwargs))


def build_sdist(*_args: object, **_kwargs: object) -> NoReturn:
    """Fails, because the native module can only be built in the Cargo workspace."""
    sys.exit("source distributions are not supported; build a wheel in a clone of the repository")


def write_notices() -> None:
    """Writes the files that `license-files` in pyproject.toml refers to."""
    try:
        notices.write_for_wheel(Path.cwd())
    except MissingTool:
        sys.exit("cargo was not found; install Rust, or use a wheel from a release")
