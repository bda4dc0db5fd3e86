"""The folder of programs that a server hands out (`meetpoint serve --programs`)."""

import hashlib
import json
from pathlib import Path

from . import signing
from .archive import Entry, Tree, below, gz, tar
from .product import Release
from .shell import empty_folder
from .systems import System


def write_folder(release: Release, programs: dict[System, bytes], private_key: Path | None, folder: Path) -> Tree:
    """Writes the folder, and returns its files."""
    empty_folder(folder)
    listing = {}
    for system, program in programs.items():
        name = system.program.replace("meetpoint", f"meetpoint-{system.name}") + ".gz"
        # Three packages contain this folder, so that the lowest level costs less than none.
        data = gz(program, max(release.compression, 1))
        (folder / name).write_bytes(data)
        listing[system.name] = {"file": name, "sha256": hashlib.sha256(data).hexdigest(), "bytes": len(data)}
    manifest = {"product": "meetpoint", "version": release.version, "programs": listing}
    (folder / "release.json").write_text(json.dumps(manifest, separators=(",", ":")) + "\n")
    if private_key:
        signing.sign(private_key, folder / "release.json")
    return {file.name: Entry(file.read_bytes()) for file in folder.iterdir()}


def write_archive(release: Release, files: Tree, out: Path) -> None:
    """Writes the folder as an archive. Its files are compressed already."""
    name = f"meetpoint-{release.version}-programs"
    (out / f"{name}.tar").write_bytes(tar(below(name, files), release.time))
