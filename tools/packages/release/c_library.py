"""Builds the C libraries, and archives the tree that sdk/c/install creates from them."""

import os
import tempfile
from pathlib import Path

from . import cargo, documents, downloads, executable
from .archive import Entry, below
from .product import Release
from .shell import ROOT, left_out, run
from .systems import System

CRATE = "meetpoint-c"


def build(release: Release, system: System, directory: Path) -> None:
    """Builds the shared and the static library into the directory."""
    target = system.library_target or system.target
    built = cargo.build(release, system, target, ["build", "--package", CRATE])

    import_library = ["libmeetpoint.dll.a"] if system.os == "windows" else []
    for name in ("libmeetpoint.a", *import_library, system.library("meetpoint")):
        cargo.export(release, built / name, directory / name)


def write(release: Release, system: System, directory: Path, out: Path) -> None:
    """Archives the libraries in the directory, or reports that they are missing."""
    shared = directory / system.library("meetpoint")
    if not shared.exists():
        left_out(f"the C library for {system.name}", "it was not built")
        return
    executable.read(shared, system)

    with tempfile.TemporaryDirectory() as prefix:
        options = ["--prefix", prefix, "--from", str(directory), "--target", system.library_triple]
        run(ROOT / "sdk/c/install", *options, env={**os.environ, "DESTDIR": ""})
        tree = {
            file.relative_to(prefix).as_posix(): Entry(file.read_bytes(), file.stat().st_mode & 0o755)
            for file in Path(prefix).rglob("*")
            if file.is_file()
        }

    tree |= below("share/licenses/libmeetpoint", documents.licenses(CRATE))
    downloads.write_tree(release, system, f"libmeetpoint-{release.version}-{system.name}", tree, out)
