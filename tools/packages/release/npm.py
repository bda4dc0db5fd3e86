"""The npm package: the output of sdk/js/build, together with the Node.js addon for each system."""

import json
import os
from pathlib import Path

from . import cargo, documents, executable
from .archive import Entry, below, gz, tar
from .product import Release
from .shell import ROOT, Failure, left_out, run
from .systems import System

# The values of `process.platform` and `process.arch`, which the package uses to select an addon.
PLATFORMS = {"linux": "linux", "macos": "darwin", "windows": "win32"}
PROCESSORS = {"x86_64": "x64", "aarch64": "arm64"}


def build_addon(release: Release, system: System, directory: Path) -> None:
    """Builds the Node.js addon into the directory."""
    name = system.library("meetpoint-js")
    command = ["rustc", "--package", "meetpoint-js"]
    if system.os == "macos":
        # The default install name is the absolute path of the linker's output.
        command += ["--", f"-Clink-arg=-Wl,-install_name,@rpath/{name}"]

    built = cargo.build(release, system, system.library_target or system.target, command)
    cargo.export(release, built / name, directory / name)


def build_portable(release: Release, destination: Path) -> None:
    """Builds the WebAssembly module and the scripts, which are the same for all systems."""
    script = ROOT / "sdk/js/build"
    if release.is_dev:
        run(script, "--test", "--no-native", destination)
        return

    env = cargo.reproducible_environment(release, dict(os.environ))
    run(script, "--no-native", destination, env=env)
    cargo.refuse_build_paths(destination / "meetpoint.wasm")


def write(release: Release, systems: list[System], built: Path, out: Path) -> None:
    """Writes the tarball in the layout of `npm pack`, so that the signing job needs no Node.js."""
    portable = built / "npm"
    if not portable.is_dir():
        left_out("the npm package", "the WebAssembly module was not built")
        return

    version = json.loads((portable / "package.json").read_text())["version"]
    if version != release.version:
        raise Failure(f"the npm package has version {version} instead of {release.version}: update sdk/js/package.json")

    files = [file for file in portable.rglob("*") if file.is_file()]
    tree = {file.relative_to(portable).as_posix(): Entry(file.read_bytes()) for file in files}
    tree |= documents.licenses("meetpoint-js")

    for system in systems:
        addon = built / "lib" / system.name / system.library("meetpoint-js")
        if addon.exists():
            name = f"native/{PLATFORMS[system.os]}-{PROCESSORS[system.processor]}.node"
            tree[name] = Entry(executable.read(addon, system), 0o755)
        else:
            left_out(f"the Node.js addon for {system.name}", "it was not built")

    archive = tar(below("package", tree), release.time, with_folders=False)
    (out / f"meetpoint-{release.version}.tgz").write_bytes(gz(archive, release.compression))
