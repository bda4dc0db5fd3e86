"""Collects the license notices that must accompany a binary or library.

The build backend of the Python package imports this module, so it has to run on Python 3.9.
"""

import functools
import json
from collections import defaultdict
from pathlib import Path

from .shell import ROOT, run

LICENSE_FILES = ("LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE", "UNLICENSE")


@functools.cache
def files(crate: str, features: str) -> dict[str, bytes]:
    """Returns the license files by name. `features` is a Cargo flag, such as `--all-features`."""
    own = {name: (ROOT / name).read_bytes() for name in ("LICENSE-APACHE", "LICENSE-MIT")}
    return own | {"LICENSE-THIRD-PARTY": third_party(linked_crates(crate, features)).encode()}


def write_for_wheel(project: Path) -> None:
    """Writes the license files next to a pyproject.toml, because it cannot refer to a parent."""
    features = "--no-default-features" if project.name == "client" else "--all-features"
    for name, text in files("meetpoint-python", features).items():
        (project / name).write_bytes(text)


def linked_crates(crate: str, features: str) -> set[str]:
    """Returns `NAME vVERSION` for each crate that is linked on at least one platform."""
    command = ["cargo", "tree", "--quiet", "--locked", "--package", crate, features]
    output = run(*command, "--target=all", "--edges=normal,no-proc-macro", "--prefix=none")
    return {" ".join(line.split()[:2]) for line in output.decode().splitlines()}


def third_party(linked: set[str]) -> str:
    """Lists the third-party crates, followed by each distinct license text."""
    metadata = run("cargo", "metadata", "--quiet", "--locked", "--all-features", "--format-version=1")
    listing = []
    users: dict[str, list[str]] = defaultdict(list)

    for package in sorted(json.loads(metadata)["packages"], key=lambda package: package["id"]):
        name = f"{package['name']} v{package['version']}"
        directory = Path(package["manifest_path"]).parent
        if name not in linked:
            continue

        if package["source"]:
            listing.append(f"{name}: {package['license'] or 'see below'}\n")
            for file in sorted(directory.iterdir()):
                if file.is_file() and file.name.upper().startswith(LICENSE_FILES):
                    users[file.read_text("utf-8", "replace").strip()].append(name)
        elif package["name"] == "meetpoint-server":
            for file in sorted(directory.glob("dashboard/vendor/*.LICENSE")):
                users[file.read_text("utf-8").strip()].append(file.stem)

    texts = [f"\n==== {', '.join(names)}\n\n{text}\n" for text, names in users.items()]
    return "".join(["Meetpoint contains these crates.\n\n", *listing, *texts])
