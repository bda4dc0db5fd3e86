"""Compiles for other systems: with Zig as C compiler and linker for Linux and macOS, with MinGW-w64 for Windows.

The dev profile gets no flags at all, so that it shares build scripts and procedural macros with a native build.
"""

import functools
import json
import os
import shutil
import sys
from pathlib import Path
from typing import Any

from . import executable, tools
from .product import Release
from .shell import PACKAGES, ROOT, Failure, MissingTool, run
from .systems import System

# Variables of the caller that would change what a release contains.
FOREIGN_SETTINGS = ("RUSTFLAGS", "CARGO_ENCODED_RUSTFLAGS", "CARGO_BUILD_RUSTFLAGS", "CARGO_PROFILE_", "CARGO_INCREMENTAL", "CFLAGS")
# The first version for Apple silicon. Zig would otherwise require a much newer one.
OLDEST_MACOS = "11.0"


def build_program(release: Release, system: System, destination: Path) -> None:
    """Builds `meetpoint` and writes it, stripped, to the destination."""
    features = ["--features", "jemalloc"] if system.os == "linux" and not release.is_dev else []
    command = ["build", "--package", "meetpoint-cli", *features]
    export(release, build(release, system, system.target, command) / system.program, destination)
    if system.os == "linux" and not executable.is_static(destination.read_bytes()):
        raise Failure(f"{destination} is not static")


def clippy(system: System) -> None:
    """Lints the program and the crates that it uses, and for macOS also their tests."""
    command = ["cargo", "clippy"] if system.os == "windows" else ["cargo-zigbuild", "clippy"]
    env = toolchain(system, system.target)
    selection = ["--lib", "--bins", "--tests"] if system.os == "macos" else ["--package", "meetpoint-cli"]
    run(*command, "--locked", *selection, "--target", system.target, "--", "-D", "warnings", env=env)


@functools.cache
def workspace() -> Any:
    """The output of `cargo metadata` for our own crates."""
    return json.loads(run("cargo", "metadata", "--locked", "--no-deps", "--format-version", "1"))


def build(release: Release, system: System, target: str, command: list[str]) -> Path:
    """Runs a Cargo subcommand for the target, and returns the directory of its output."""
    triple = target.split(".")[0]
    cargo = "cargo" if system.os == "windows" else "cargo-zigbuild"
    options = ["--locked", "--target", target, "--profile", release.profile]
    run(cargo, command[0], *options, *command[1:], env=environment(release, system, triple))

    return target_directory() / triple / ("debug" if release.is_dev else release.profile)


def target_directory() -> Path:
    """Returns the directory in which Cargo builds."""
    return Path(workspace()["target_directory"])


def export(release: Release, built: Path, destination: Path) -> None:
    """Copies a binary or library out of the target directory, and checks or strips it."""
    destination.parent.mkdir(parents=True, exist_ok=True)
    destination.unlink(missing_ok=True)
    if not release.is_dev:
        refuse_build_paths(built)

    # A static library is useless without its symbols.
    if release.is_dev and built.suffix != ".a":
        strip(built, destination)
    else:
        shutil.copyfile(built, destination)
    destination.chmod(0o755)

    executable.check_string_table(destination, destination.read_bytes())


def environment(release: Release, system: System, triple: str) -> dict[str, str]:
    """Returns the environment in which Cargo or maturin compiles for the target."""
    env = toolchain(system, triple)
    if release.is_dev:
        return env

    flags = ["-Clink-arg=-Wl,--no-insert-timestamp"] if system.os == "windows" else []
    return reproducible_environment(release, env, *flags) | system.release_env


def remap_flags() -> list[str]:
    """The flags that keep the paths of this machine out of rustc's output."""
    return [f"--remap-path-prefix={path}={name}" for path, name in build_paths().items()]


def reproducible_environment(release: Release, env: dict[str, str], *flags: str) -> dict[str, str]:
    """Replaces the caller's compiler settings with those of a release."""
    env = {name: value for name, value in env.items() if not name.startswith(FOREIGN_SETTINGS)}
    env["CARGO_ENCODED_RUSTFLAGS"] = "\x1f".join([*remap_flags(), *flags])
    env["CFLAGS"] = " ".join(f"-ffile-prefix-map={path}={name}" for path, name in build_paths().items())
    # Zig adds debug information by default, which puts its own path into the static C library.
    env["CFLAGS"] += " -g0"
    env["SOURCE_DATE_EPOCH"] = str(release.time)
    return env


def strip(built: Path, destination: Path) -> None:
    """Copies a file without its symbols, by the tool of LLVM that Rust brings. It knows the formats of all systems."""
    sysroot, host_libraries = run("rustc", "--print", "sysroot", "--print", "target-libdir").decode().splitlines()
    env = {"LD_LIBRARY_PATH": f"{sysroot}/lib", "DYLD_FALLBACK_LIBRARY_PATH": f"{sysroot}/lib"}
    run(Path(host_libraries).parent / "bin/rust-objcopy", "--strip-all", built, destination, env=env)


def toolchain(system: System, triple: str) -> dict[str, str]:
    """Installs what is missing for the target, and returns the environment for cargo."""
    if not Path(run("rustc", "--print", "target-libdir", "--target", triple).decode().strip()).is_dir():
        try:
            run("rustup", "target", "add", triple)
        except Failure as error:
            raise MissingTool(f"needs Rust's target {triple}, which rustup could not add") from error

    if system.os == "windows":
        if not shutil.which(f"{system.processor}-w64-mingw32-gcc"):
            raise MissingTool(f"{system.name} needs MinGW-w64 (in Debian: gcc-mingw-w64-x86-64)")
        return {**os.environ, "LIBNODE_PATH": str(empty_libnode())}

    env = {**os.environ, "PATH": f"{tools.environment('zig')}{os.pathsep}{os.environ['PATH']}"}
    if system.os == "macos":
        env["MACOSX_DEPLOYMENT_TARGET"] = OLDEST_MACOS
        if sys.platform != "darwin" and not env.get("SDKROOT"):
            env["SDKROOT"] = str(PACKAGES / "macos")
    return env


def empty_libnode() -> Path:
    """Returns a directory that contains an empty archive named libnode.dll.

    With MinGW, the napi crate insists on linking this library, which Node.js does not ship. The
    addon looks up its functions in the running process, so it does not need to import anything.
    """
    directory = target_directory() / "libnode"
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "libnode.dll").write_bytes(b"!<arch>\n")
    return directory


@functools.cache
def build_paths() -> dict[Path, str]:
    """The folders of this machine that compilers write into programs, and their replacements. The last match counts."""
    sysroot = Path(run("rustc", "--print", "sysroot").decode().strip())
    commit = run("rustc", "--version", "--verbose").decode().split("commit-hash: ")[1].split()[0]
    registries = Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo").absolute() / "registry/src"
    # The folder of a registry is named after its address, which differs where a mirror is used. It exists only after a download.
    run("cargo", "fetch", "--quiet", "--locked")
    return {
        ROOT: "/meetpoint",
        **{registry: "/crates" for registry in sorted(registries.glob("*"))},
        # With the component rust-src, the standard library's paths are local ones.
        sysroot / "lib/rustlib/src/rust": f"/rustc/{commit}",
        target_directory(): "/target",
    }


def refuse_build_paths(built: Path) -> None:
    """Fails if a path of this machine got past the remapping, as by `env!` in a dependency."""
    data = built.read_bytes()
    for path in build_paths():
        # A path as short as /src is a part of many others.
        if len(path.parts) > 2 and os.fsencode(f"{path}/") in data:
            raise Failure(f"{built} contains the path {path}, so another machine would build other bytes")
