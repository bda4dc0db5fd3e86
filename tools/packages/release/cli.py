"""Makes the files of a release from the checkout's commit.

  tools/packages/build --out DIR --sign KEY.pem                 everything that this machine can link
  tools/packages/build --out DIR --only programs --system S     compiles, and packs nothing
  tools/packages/build --out DIR --from BUILT                   packs the output of earlier runs, and compiles nothing
  tools/packages/build --clippy --system S                      lints for a system; warnings are errors

DIR/bin/SYSTEM has the programs, DIR/lib/SYSTEM the native parts of the Python and npm packages (steps `libraries` and `napi`),
DIR/npm the rest of the npm package (step `wasm`), DIR/programs the folder that a server hands out, and DIR/release the files to
publish. The last two are replaced. Exit code 3: a tool is missing.
"""

import argparse
import os
import sys
from pathlib import Path

from . import cargo, crates, debian, documents, downloads, executable, handout, homebrew, image, npm, product, signing, wheels, winget
from .product import Release
from .shell import Failure, empty_folder, left_out
from .systems import SYSTEMS, System

# The steps that build a shared library, and their crates.
LIBRARIES = {"libraries": "meetpoint-python", "napi": "meetpoint-js"}
PER_SYSTEM = ("programs", *LIBRARIES)
COMPILING = (*PER_SYSTEM, "wasm")
PACKING_PROGRAMS = ("archives", "handout", "debian", "image")
PACKING = (*PACKING_PROGRAMS, "wheels", "npm", "crates")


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
    steps |= {"libraries"} if "wheels" in steps else set()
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
        systems = compile_all(release, systems, steps, built)
    if steps.intersection(PACKING):
        pack(release, systems, steps, built, arguments.sign, arguments.out)


def existing(systems: list[System], built: Path, is_required: bool) -> list[System]:
    """Those of the systems for which something was built."""
    found = [system for system in systems if any((built / kind / system.name).is_dir() for kind in ("bin", "lib"))]
    missing = ", ".join(system.name for system in systems if system not in found)
    if missing and (is_required or not found):
        raise Failure(f"{built} has nothing for {missing}")
    if missing:
        left_out(missing, f"not in {built}")
    return found


def compile_all(release: Release, systems: list[System], steps: set[str], out: Path) -> list[System]:
    """Compiles for the systems that this machine can link, and returns these."""
    linked = []
    for system in systems:
        if reason := cargo.why_not_linkable(system):
            left_out(system.name, reason)
            continue
        if "programs" in steps:
            cargo.build_program(release, system, out / "bin" / system.name / system.program)
        for step in sorted(steps.intersection(LIBRARIES)):
            cargo.build_library(release, system, LIBRARIES[step], out / "lib" / system.name)
        linked.append(system)
    return linked


def pack(release: Release, systems: list[System], steps: set[str], built: Path, private_key: Path | None, out: Path) -> None:
    """Fills OUT/release. The programs are checked before anything is replaced."""
    wanted = systems if steps.intersection(PACKING_PROGRAMS) else []
    programs = {system: executable.read(built / "bin" / system.name / system.program, system) for system in wanted}
    if private_key:
        signing.require_key(programs, os.environ[signing.VARIABLE])
    elif programs:
        left_out("signatures", "no --sign")
    published = empty_folder(out / "release")
    if programs:
        pack_programs(release, programs, steps, private_key, published)
    for system in systems if "wheels" in steps else []:
        library = built / "lib" / system.name / system.library("meetpoint-python")
        if library.exists():
            wheels.write(system, library, published)
        else:
            left_out(f"the wheel for {system.name}", f"{library} is missing")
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
