"""What all packages say about the product, and the facts of the commit that is released."""

import os
import re
import tomllib
from dataclasses import dataclass

from .shell import ROOT, Failure, run

PUBLISHER = "The Meetpoint authors"
SUMMARY = "Connects machines that cannot reach each other directly"
# Where the image and the Debian package have the folder of `meetpoint serve --programs`.
PROGRAMS_FOLDER = "usr/share/meetpoint/programs"


@dataclass(frozen=True)
class Release:
    """The inputs of packing besides the programs. No file of a release depends on the clock."""

    version: str
    license: str
    repository: str
    revision: str
    time: int
    is_dev: bool
    # The name and address in the Debian packages; empty if none is set.
    maintainer: str

    def url(self, file: str) -> str:
        """Where a file of this release is published."""
        return f"{self.repository}/releases/download/v{self.version}/{file}"

    @property
    def profile(self) -> str:
        """The Cargo profile."""
        return "dev" if self.is_dev else "dist"

    @property
    def compression(self) -> int:
        """The level of deflate. Builds of the dev profile are large and only tested, so they are stored as they are."""
        return 0 if self.is_dev else 9


def current(is_dev: bool) -> Release:
    """The release of the checkout's commit."""
    package = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]
    revision, committed = run("git", "log", "-1", "--no-show-signature", "--format=%H %ct").decode().split()
    time = os.environ.get("SOURCE_DATE_EPOCH") or committed
    if not time.isdecimal():
        raise Failure(f"SOURCE_DATE_EPOCH is {time!r}, and not a number of seconds")
    maintainer = os.environ.get("MEETPOINT_MAINTAINER", "")
    if maintainer and not re.fullmatch(r"[^<>\r\n]+ <[^<>@\s]+@[^<>@\s]+>", maintainer):
        raise Failure(f"MEETPOINT_MAINTAINER is {maintainer!r}, and not of the form NAME <ADDRESS>")
    return Release(package["version"], package["license"], package["repository"], revision, int(time), is_dev, maintainer)


def require_clean_checkout() -> None:
    """A release names its commit, so it must contain nothing else."""
    if run("git", "status", "--porcelain", "--untracked-files=no"):
        raise Failure("the checkout has changes: commit them, or use --profile dev")
