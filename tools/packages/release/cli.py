"""Makes the files of a release from the checkout's commit.

  tools/packages/build --out DIR --sign KEY.pem                 compiles and packs everything
  tools/packages/build --out DIR --only programs --system S     compiles, and packs nothing
  tools/packages/build --out DIR --from BUILT                   packs the output of earlier runs, and compiles nothing
  tools/packages/build --clippy --system S                      lints for a system; warnings are errors

The compiling steps write to these directories:

  programs     DIR/bin/SYSTEM    the meetpoint binary
  libraries    DIR/lib/SYSTEM    the wheel of the full Python package
  client       DIR/lib/SYSTEM    the wheel of the client-only Python package
  c            DIR/lib/SYSTEM    the C libraries
  napi         DIR/lib/SYSTEM    the Node.js addon
  wasm         DIR/npm           the rest of the npm package

The other steps replace DIR/release, which contains the files to publish, and DIR/programs, which a
server distributes. They print "left out:" for each missing part. Exit code 3: a tool is missing.
"""

import argparse
import os
import sys
from pathlib import Path

from . import c_library, cargo, crates, debian, documents, downloads, executable, handout, homebrew, image, npm, product, signing, wheels, winget
from .product import Release
from .shell import Failure, empty_folder, left_out
from .systems import SYSTEMS, System

# The steps that build a library for one system.
LIBRARIES = {
    "client": wheels.CLIENT.build,
    "libraries": wheels.FULL.build,
    "c": c_library.build,
    "napi": npm.build_addon,
}
PER_SYSTEM = ("programs", *LIBRARIES)
COMPILING = (*PER_SYSTEM, "wasm")
PACKING_PROGRAMS = ("archives", "handout", "debian", "image")
PACKING = (*PACKING_PROGRAMS, "wheels", "c-archives", "npm", "crates")


def main() -> int:
    """Runs the command line, and returns the exit code."""
    arguments = parse()
    try:
        run_steps(arguments)
    except (Failure, OSError) as error:
        print(f"tools/packages/build: {error}", file=sys.stderr)
        return error.exit_code if isinstance(error, Failure) else 1
    except KeyboardInterrupt:
        return 130
    return 0


def parse() -> argparse.Namespace:
    """The arguments, with absolute paths."""

    def path(text: str) -> Path:
        return Path(text).absolute()

    parser = argparse.ArgumentParser(prog="tools/packages/build", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    mode = parser.add_mutually_exclusive_group(required=True)
    mode.add_argument("--out", type=path, metavar="DIR", help="where the files are written")
    mode.add_argument("--clippy", action="store_true", help="lint the program, and make nothing")
    for flag, choices in (("--system", list(SYSTEMS)), ("--only", [*COMPILING, *PACKING])):
        parser.add_argument(flag, nargs="+", action="extend", choices=choices, metavar="NAME", help=f"{', '.join(choices)}; default: all")
    parser.add_argument("--profile", choices=["release", "dev"], default="release", help="dev is for tests: not optimised or compressed")
    parser.add_argument("--from", dest="built", type=path, metavar="BUILT", help="the DIR of earlier runs, whose programs are packed")
    parser.add_argument("--sign", type=path, metavar="KEY.pem", help="the private Ed25519 key of releases")
    return parser.parse_args()


def run_steps(arguments: argparse.Namespace) -> None:
    """Compiles what the chosen steps need, and packs it."""
    systems = [system for name, system in SYSTEMS.items() if name in (arguments.system or SYSTEMS)]
    if arguments.clippy:
        for system in systems:
            cargo.clippy(system)
        return
    steps = set(arguments.only or COMPILING + PACKING)
    steps |= {"programs"} if steps.intersection(PACKING_PROGRAMS) else set()
    steps |= {"libraries", "client"} if "wheels" in steps else set()
    steps |= {"c"} if "c-archives" in steps else set()
    steps |= {"napi", "wasm"} if "npm" in steps else set()
    release = product.current(is_dev=arguments.profile == "dev")
    if not release.is_dev:
        product.require_clean_checkout()
    key = signing.public_key(arguments.sign)
    # Cargo inherits the variable. Without a key it must be unset, and not empty.
    os.environ.pop(signing.VARIABLE, None)
    os.environ.update({signing.VARIABLE: key} if key else {})

    built = arguments.built or arguments.out
    if "wasm" in steps and not arguments.built:
        npm.build_portable(release, built / "npm")
    if not steps.intersection(PER_SYSTEM):
        systems = []
    elif arguments.built:
        systems = existing(systems, built, is_required=bool(arguments.system))
    else:
        compile_all(release, systems, steps, built)
    if steps.intersection(PACKING):
        pack(release, systems, steps, built, arguments.sign, arguments.out)


def existing(systems: list[System], built: Path, is_required: bool) -> list[System]:
    """Those of the systems for which something was built."""
    found = [system for system in systems if any((built / kind / system.name).is_dir() for kind in ("bin", "lib"))]
    missing = ", ".join(system.name for system in systems if system not in found)
    if missing and (is_required or not found):
        raise Failure(f"{built} has nothing for {missing}")
    if missing:
        left_out(f"all files for {missing}", "they were not built")
    return found


def compile_all(release: Release, systems: list[System], steps: set[str], out: Path) -> None:
    """Runs the compiling steps for each system."""
    for system in systems:
        if "programs" in steps:
            cargo.build_program(release, system, out / "bin" / system.name / system.program)
        for step, build in LIBRARIES.items():
            if step in steps:
                build(release, system, out / "lib" / system.name)


def read_programs(systems: list[System], built: Path) -> dict[System, bytes]:
    """Reads the binaries that were built, and reports the missing ones."""
    programs = {}
    for system in systems:
        path = built / "bin" / system.name / system.program
        if path.exists():
            programs[system] = executable.read(path, system)
        else:
            left_out(f"the binary for {system.name}", "it was not built")
    return programs


def pack(release: Release, systems: list[System], steps: set[str], built: Path, private_key: Path | None, out: Path) -> None:
    """Fills OUT/release. The programs are checked before anything is replaced."""
    programs = read_programs(systems, built) if steps.intersection(PACKING_PROGRAMS) else {}
    if private_key:
        signing.require_key(programs, os.environ[signing.VARIABLE])
    elif programs:
        left_out("signatures", "no --sign")
    published = empty_folder(out / "release")
    if programs:
        pack_programs(release, programs, steps, private_key, published)
    for system in systems:
        libraries = built / "lib" / system.name
        if "wheels" in steps:
            wheels.FULL.publish(release, system, libraries, published)
            wheels.CLIENT.publish(release, system, libraries, published)
        if "c-archives" in steps:
            c_library.write(release, system, libraries, published)
    if "npm" in steps:
        npm.write(release, systems, built, published)
    if "crates" in steps:
        crates.write(release, published)
    sums = downloads.write_sums(published)
    if private_key:
        signing.sign(private_key, sums)
    for file in sorted(published.iterdir()):
        print(f"{file.stat().st_size:>12} {file}")


def pack_programs(release: Release, programs: dict[System, bytes], steps: set[str], private_key: Path | None, published: Path) -> None:
    """Writes the packages that contain programs."""
    licenses = documents.licenses()
    manuals = documents.manuals(programs)
    if "archives" in steps:
        for system, program in programs.items():
            downloads.write_archive(release, system, program, licenses | manuals, published)
        homebrew.write(release, list(programs), published)
        winget.write(release, list(programs), published)
    if not steps & {"handout", "debian", "image"}:
        return
    folder = handout.write_folder(release, programs, private_key, published.parent / "programs")
    if "handout" in steps:
        handout.write_archive(release, folder | licenses, published)
    linux = {system: program for system, program in programs.items() if system.os == "linux"}
    if "debian" in steps and not release.maintainer:
        left_out("the Debian packages", "MEETPOINT_MAINTAINER is not set to NAME <ADDRESS>")
    elif "debian" in steps:
        for system, program in linux.items():
            debian.write_main(release, system, program, licenses, manuals, published)
        debian.write_programs(release, folder, licenses, published)
    if "image" in steps and linux:
        image.write(release, linux, folder, licenses, published)
