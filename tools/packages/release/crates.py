"""The published crates, by `cargo package`. `tests/scripts/install` compiles them."""

import shutil
import tempfile
from pathlib import Path

from . import cargo
from .product import Release
from .shell import run


def write(release: Release, out: Path) -> None:
    """Writes a .crate file for each crate that may be published."""
    private = [f"--exclude={package['name']}" for package in cargo.workspace()["packages"] if package["publish"] == []]
    dirty = ["--allow-dirty"] if release.is_dev else []
    with tempfile.TemporaryDirectory() as target:
        run("cargo", "package", "--quiet", "--locked", "--workspace", "--no-verify", *private, *dirty, "--target-dir", target)
        for crate in Path(target, "package").glob("*.crate"):
            shutil.copyfile(crate, out / crate.name)
