"""The files that accompany the program: licences, manual pages and shell completions."""

import tempfile
from pathlib import Path

from . import notices
from .archive import Entry, Tree
from .shell import left_out, run
from .systems import System, host_name

COMPLETIONS = {"bash": "meetpoint.bash", "zsh": "_meetpoint", "fish": "meetpoint.fish", "powershell": "meetpoint.ps1"}


def licenses(crate: str = "meetpoint-cli") -> Tree:
    """Our licences, and those of the dependencies of a crate."""
    return {name: Entry(text) for name, text in notices.files(crate, "--all-features").items()}


def manuals(programs: dict[System, bytes]) -> Tree:
    """`man/*` and `completions/*`, as the program for this machine prints them."""
    host = host_name()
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
