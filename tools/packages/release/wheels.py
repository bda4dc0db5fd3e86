"""Builds the wheels of the two Python distributions with maturin."""

import re
import shutil
import tempfile
import zipfile
from dataclasses import dataclass
from pathlib import Path

from . import cargo, executable, notices, tools
from .product import Release
from .shell import ROOT, left_out, run
from .systems import System


@dataclass(frozen=True)
class Distribution:
    """A Python distribution: the name in its wheels, and the directory of its pyproject.toml."""

    name: str
    project: Path

    def build(self, release: Release, system: System, directory: Path) -> None:
        """Builds the wheel, and replaces any earlier one in the directory."""
        maturin = tools.environment("maturin") / "maturin"
        env = cargo.environment(release, system, system.library_triple)
        env["MATURIN_NO_MISSING_BUILD_BACKEND_WARNING"] = "1"
        notices.write_for_wheel(self.project)

        directory.mkdir(parents=True, exist_ok=True)
        for earlier in directory.glob(f"{self.name}-*.whl"):
            earlier.unlink()

        with tempfile.TemporaryDirectory() as out:
            run(maturin, "build", *options(release, system), "--out", out, env=env, cwd=self.project)
            [wheel] = Path(out).glob("*.whl")
            check(release, system, wheel)
            shutil.copy(wheel, directory)

    def publish(self, release: Release, system: System, directory: Path, out: Path) -> None:
        """Copies the wheel of this version from the directory, or reports that it is missing."""
        # Python writes 1.0.0-rc.1 as 1.0.0rc1 (PEP 440).
        version = re.sub(r"-(?:(a)lpha|(b)eta|(rc))\.?", r"\1\2\3", release.version)

        if wheel := next(directory.glob(f"{self.name}-{version}-*.whl"), None):
            shutil.copyfile(wheel, out / wheel.name)
        else:
            left_out(f"the {self.name} wheel for {system.name}", "it was not built")


FULL = Distribution("meetpoint", ROOT / "sdk/python")
CLIENT = Distribution("meetpoint_client", ROOT / "sdk/python/client")


def options(release: Release, system: System) -> list[str]:
    """Returns the options of `maturin build` for a platform."""
    flags = ["--target", system.library_triple, "--profile", release.profile]
    if release.is_dev:
        flags += ["--strip", "--compression-method", "stored"]
    if system.os != "windows":
        flags += ["--zig"]
    if system.os == "linux" and system.library_target:
        glibc = system.library_target.split(".")[1:]
        flags += ["--compatibility", "_".join(["manylinux", *glibc]), "--auditwheel", "check"]
    return flags


def check(release: Release, system: System, wheel: Path) -> None:
    """Fails if the wheel is for another platform, or if it contains a path of this machine."""
    with zipfile.ZipFile(wheel) as archive:
        for name in archive.namelist():
            file = Path(archive.extract(name, wheel.parent))
            if file.suffix in (".so", ".pyd"):
                executable.read(file, system)
            if not release.is_dev:
                cargo.refuse_build_paths(file)
