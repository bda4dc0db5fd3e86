"""The wheels of the Python package, by sdk/python/make_wheel.py."""

import re
import sys
from pathlib import Path

from . import executable
from .shell import ROOT, run
from .systems import System

# The glibc of manylinux2014, the oldest that Rust supports.
OLDEST_GLIBC_MINOR = 17


def write(system: System, library: Path, out: Path) -> None:
    """Writes the wheel for a system."""
    tag = platform_tag(system, executable.read(library, system))
    run(sys.executable, ROOT / "sdk/python/make_wheel.py", out, "--library", library, "--platform", tag)


def platform_tag(system: System, library: bytes) -> str:
    """The tag says what the library itself needs, so that pip refuses a wheel that could not be loaded."""
    if system.os == "windows":
        return f"win_{system.architecture}"
    if system.os == "linux":
        glibc = max([OLDEST_GLIBC_MINOR, *map(int, re.findall(rb"GLIBC_2\.(\d+)", library))])
        return f"manylinux_2_{glibc}_{system.processor}"
    major, minor = executable.oldest_macos(library)
    # From macOS 11 on pip knows only major versions.
    if major >= 11 and minor > 0:
        major, minor = major + 1, 0
    return f"macosx_{major}_{minor}_{system.processor.replace('aarch64', 'arm64')}"
