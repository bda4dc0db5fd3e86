#!/usr/bin/env python3
"""Builds a wheel for this platform that works with Python 3.9 and newer.

This is a shortcut for `pip wheel`. For other platforms, use tools/packages/build.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
import venv
from pathlib import Path

HERE = Path(__file__).resolve().parent


def main() -> int:
    """Runs the command line, and returns the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path, help="output directory for the wheel")
    parser.add_argument("--client", action="store_true", help="build meetpoint-client")
    arguments = parser.parse_args()

    project = HERE / "client" if arguments.client else HERE
    # A manylinux tag lets pip reject the wheel on a machine whose C library is too old.
    env = {"MATURIN_PEP517_ARGS": "--compatibility pypi", **os.environ}

    with tempfile.TemporaryDirectory() as scratch:
        # Some distributions only provide pip inside virtual environments.
        venv.create(scratch, with_pip=True, symlinks=os.name != "nt")
        pip = Path(scratch, "Scripts" if os.name == "nt" else "bin", "pip")
        command = [str(pip), "wheel", "--verbose", "--wheel-dir", scratch, str(project)]
        if exit_code := subprocess.call(command, env=env, stdout=sys.stderr):
            return exit_code

        [wheel] = Path(scratch).glob("*.whl")
        arguments.directory.mkdir(parents=True, exist_ok=True)
        print(shutil.copy(wheel, arguments.directory))
    return 0


if __name__ == "__main__":
    sys.exit(main())
