"""The list of systems, from tools/packages/systems.toml."""

import platform
import tomllib
from dataclasses import dataclass, field

from .shell import PACKAGES


@dataclass(frozen=True)
class System:
    """An operating system on one processor. systems.toml describes the fields."""

    name: str
    target: str
    architecture: str
    library_target: str | None = None
    release_env: dict[str, str] = field(default_factory=dict, compare=False)

    @property
    def os(self) -> str:
        """`linux`, `windows` or `macos`."""
        return self.name.split("-")[0]

    @property
    def processor(self) -> str:
        """`x86_64` or `aarch64`."""
        return self.name.split("-")[1]

    @property
    def program(self) -> str:
        """The file name of the program."""
        return "meetpoint.exe" if self.os == "windows" else "meetpoint"

    @property
    def library_triple(self) -> str:
        """The Rust target of the libraries, without a glibc version."""
        return (self.library_target or self.target).split(".")[0]

    def library(self, crate: str) -> str:
        """The file name of a crate's shared library."""
        name = crate.replace("-", "_")
        return {"linux": f"lib{name}.so", "macos": f"lib{name}.dylib", "windows": f"{name}.dll"}[self.os]


def host_name() -> str:
    """Returns the name of this machine's platform, which may not be a supported one."""
    name = f"{platform.system()}-{platform.machine()}".lower()
    return name.replace("darwin", "macos").replace("arm64", "aarch64").replace("amd64", "x86_64")


SYSTEMS = {name: System(name, **fields) for name, fields in tomllib.loads((PACKAGES / "systems.toml").read_text()).items()}
