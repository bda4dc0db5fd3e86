"""The archive for each system, and the sums of all files."""

import hashlib
from pathlib import Path

from .archive import Entry, Tree, below, gz, tar, zip_archive
from .product import Release
from .systems import System


def folder_name(release: Release, system: System) -> str:
    """The one folder in a system's archive."""
    return f"meetpoint-{release.version}-{system.name}"


def archive_name(release: Release, system: System) -> str:
    """The file name of a system's archive."""
    return folder_name(release, system) + extension(system)


def extension(system: System) -> str:
    """Returns the file extension of a system's archives."""
    return ".zip" if system.os == "windows" else ".tar.gz"


def write_archive(release: Release, system: System, program: bytes, documents: Tree, out: Path) -> None:
    """Writes a system's archive."""
    if system.os == "windows":
        documents = {path: entry for path, entry in documents.items() if not path.startswith("man/")}
    tree = documents | {system.program: Entry(program, 0o755)}
    write_tree(release, system, folder_name(release, system), tree, out)


def write_tree(release: Release, system: System, name: str, tree: Tree, out: Path) -> None:
    """Writes an archive in the system's usual format, with one directory of the same name."""
    tree = below(name, tree)
    if system.os == "windows":
        data = zip_archive(tree, release.time, release.compression)
    else:
        data = gz(tar(tree, release.time), release.compression)
    (out / (name + extension(system))).write_bytes(data)


def sha256(path: Path) -> str:
    """The file's digest in hexadecimal."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def write_sums(out: Path) -> Path:
    """Writes SHA256SUMS in the format of `sha256sum`."""
    sums = out / "SHA256SUMS"
    sums.write_text("".join(f"{sha256(file)}  {file.name}\n" for file in sorted(out.iterdir())))
    return sums
