"""Writes tar, gzip and zip so that the same files give the same bytes: sorted entries, one time, no owner of this machine."""

import gzip
import io
import stat
import tarfile
import time
import zipfile
from dataclasses import dataclass
from pathlib import PurePosixPath

# Zip has no dates before 1980.
EARLIEST_ZIP_TIME = 315532800


@dataclass(frozen=True)
class Entry:
    """A file, or a folder if `data` is None."""

    data: bytes | None
    mode: int = 0o644
    owner: int = 0


# Entries by their relative paths.
Tree = dict[str, Entry]


def below(folder: str, tree: Tree) -> Tree:
    """The tree, moved into a folder."""
    return {f"{folder}/{path}": entry for path, entry in tree.items()}


def tar(tree: Tree, mtime: int, prefix: str = "", with_folders: bool = True) -> bytes:
    """A tar archive with `prefix` before each name. dpkg needs entries for folders, while npm packages have none."""
    folders = {str(parent): Entry(None, 0o755) for path in tree for parent in PurePosixPath(path).parents[:-1] if with_folders}
    root = {"": Entry(None, 0o755)} if prefix else {}
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for path, entry in sorted((root | folders | tree).items()):
            info = tarfile.TarInfo(prefix + path)
            info.mode, info.uid, info.mtime = entry.mode, entry.owner, mtime
            info.uname, info.gname = "" if entry.owner else "root", "root"
            if entry.data is None:
                info.type = tarfile.DIRTYPE
                archive.addfile(info)
            else:
                info.size = len(entry.data)
                archive.addfile(info, io.BytesIO(entry.data))
    return output.getvalue()


def gz(data: bytes, level: int = 9) -> bytes:
    """Gzip without a name and a time. The header of `gzip.compress` differs between versions of Python."""
    output = io.BytesIO()
    with gzip.GzipFile(filename="", fileobj=output, mode="wb", compresslevel=level, mtime=0) as file:
        file.write(data)
    return output.getvalue()


def zip_archive(tree: Tree, mtime: int, level: int) -> bytes:
    """A zip archive of the tree's files."""
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w") as archive:
        for path, entry in sorted(tree.items()):
            if entry.data is not None:
                info = zipfile.ZipInfo(path, time.gmtime(max(mtime, EARLIEST_ZIP_TIME))[:6])
                info.external_attr = (stat.S_IFREG | entry.mode) << 16
                archive.writestr(info, entry.data, zipfile.ZIP_DEFLATED, level)
    return output.getvalue()
