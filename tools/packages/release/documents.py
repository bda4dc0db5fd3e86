"""The files that accompany the program: licences, manual pages and shell completions."""

import json
import platform
import sys
import tempfile
from collections import defaultdict
from pathlib import Path

from .archive import Entry, Tree
from .shell import ROOT, left_out, run
from .systems import System

COMPLETIONS = {"bash": "meetpoint.bash", "zsh": "_meetpoint", "fish": "meetpoint.fish", "powershell": "meetpoint.ps1"}
PROGRAM_CRATE = "meetpoint-cli"
LICENSE_FILES = ("LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE", "UNLICENSE")


def licenses(crate: str = PROGRAM_CRATE) -> Tree:
    """Our licences, and those of the dependencies of a crate."""
    own = {name: Entry((ROOT / name).read_bytes()) for name in ("LICENSE-APACHE", "LICENSE-MIT")}
    return own | {"LICENSE-THIRD-PARTY": Entry(third_party(crate).encode())}


def third_party(crate: str) -> str:
    """The crates that this crate links on any system, and each distinct licence text that they bring."""
    tree = ["cargo", "tree", "--quiet", "--locked", "--package", crate, "--all-features", "--target", "all"]
    lines = run(*tree, "--edges", "normal,no-proc-macro", "--prefix", "none").decode().splitlines()
    linked = {" ".join(line.split()[:2]) for line in lines}
    packages = json.loads(run("cargo", "metadata", "--quiet", "--locked", "--all-features", "--format-version", "1"))["packages"]
    listing = []
    users: dict[str, list[str]] = defaultdict(list)
    for package in sorted(packages, key=lambda package: package["id"]):
        name = f"{package['name']} v{package['version']}"
        if package["source"] and name in linked:
            listing.append(f"{name}: {package['license'] or 'see below'}\n")
            for file in sorted(Path(package["manifest_path"]).parent.iterdir()):
                if file.is_file() and file.name.upper().startswith(LICENSE_FILES):
                    users[file.read_text("utf-8", "replace").strip()].append(name)
    if crate == PROGRAM_CRATE:
        for file in sorted((ROOT / "server/dashboard/vendor").glob("*.LICENSE")):
            users[file.read_text("utf-8").strip()].append(file.stem)
    texts = [f"\n==== {', '.join(names)}\n\n{text}\n" for text, names in users.items()]
    return "".join(["Meetpoint contains these crates.\n\n", *listing, *texts])


def manuals(programs: dict[System, bytes]) -> Tree:
    """`man/*` and `completions/*`, as the program for this machine prints them."""
    host = f"{sys.platform}-{platform.machine()}".replace("darwin", "macos").replace("arm64", "aarch64")
    native = next((data for system, data in programs.items() if system.name == host), None)
    if native is None:
        left_out("manual pages and completions", f"they need the program for {host}")
        return {}
    with tempfile.TemporaryDirectory() as folder:
        # A copy, because a downloaded program has lost its mode. The empty environment keeps the caller's settings out of the pages.
        program = Path(folder, "meetpoint")
        program.write_bytes(native)
        program.chmod(0o755)
        run(program, "man", folder, env={})
        pages = {f"man/{page.name}": Entry(page.read_bytes()) for page in Path(folder).glob("*.1")}
        return pages | {f"completions/{name}": Entry(run(program, "completions", shell, env={})) for shell, name in COMPLETIONS.items()}
