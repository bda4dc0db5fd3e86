#!/usr/bin/env python3
"""Builds the wheel of the Python package `meetpoint`: one for every Python from 3.9 on. Needs Rust, and nothing from PyPI.

    sdk/python/make_wheel.py DIRECTORY                  builds the native part for release, which takes minutes
    sdk/python/make_wheel.py DIRECTORY --library FILE   takes one that `cargo build` has made

It is also the build backend of the package (PEP 517), so `pip install ./sdk/python` works.
"""

import argparse
import base64
import hashlib
import json
import re
import subprocess
import sysconfig
import zipfile
from pathlib import Path
from typing import Optional

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent

METADATA = """\
Metadata-Version: 2.4
Name: meetpoint
Version: {version}
Summary: Peer-to-peer connections and clustering with NAT traversal
License-Expression: MIT OR Apache-2.0
License-File: LICENSE-APACHE
License-File: LICENSE-MIT
Requires-Python: >=3.9
"""

WHEEL = """\
Wheel-Version: 1.0
Generator: meetpoint
Root-Is-Purelib: false
Tag: {tag}
"""

ENTRY_POINTS = """\
[pytest11]
meetpoint = meetpoint.pytest_plugin
"""


def build_library() -> Path:
    """The native part, built as the program that is handed out."""
    command = ["cargo", "build", "--locked", "--release", "--package", "meetpoint-python"]
    command += ["--message-format", "json-render-diagnostics"]
    output = subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE).stdout
    messages = [json.loads(line) for line in output.splitlines()]
    built = [each for each in messages if each.get("target", {}).get("name") == "meetpoint_python"]
    return Path(built[-1]["filenames"][0])


def platform(library: bytes) -> str:
    """The tag of the systems on which the library runs (PEP 600 for Linux: those with the C library that it needs, or newer)."""
    name = re.sub(r"[-.]", "_", sysconfig.get_platform())
    versions = [int(minor) for minor in re.findall(rb"GLIBC_2\.(\d+)", library)]
    return name.replace("linux", f"manylinux_2_{max(versions)}", 1) if versions else name


def build(directory: Path, library: Path, platform_tag: Optional[str] = None) -> str:
    """Writes the wheel, and returns its name. Without a tag the library is one for this machine."""
    native = library.read_bytes()
    version = re.search(r'^version = "(.+)"', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)[1]
    # Python writes 1.0.0-rc.1 as 1.0.0rc1 (PEP 440). A hyphen would also split the wheel's name in the wrong place.
    version = re.sub(r"-(?:(a)lpha|(b)eta|(rc))\.?", r"\1\2\3", version)
    tag = f"cp39-abi3-{platform_tag or platform(native)}"
    about = f"meetpoint-{version}.dist-info"
    files: dict[str, bytes] = {
        f"meetpoint/{path.name}": path.read_bytes() for path in sorted((HERE / "meetpoint").glob("*.*")) if path.is_file()
    }
    files["meetpoint/_native" + (".pyd" if library.suffix == ".dll" else ".abi3.so")] = native
    files[f"{about}/METADATA"] = METADATA.format(version=version).encode()
    files[f"{about}/WHEEL"] = WHEEL.format(tag=tag).encode()
    files[f"{about}/entry_points.txt"] = ENTRY_POINTS.encode()
    for name in ("LICENSE-APACHE", "LICENSE-MIT"):
        files[f"{about}/licenses/{name}"] = (ROOT / name).read_bytes()
    record = [f"{name},{digest(data)},{len(data)}" for name, data in files.items()]
    files[f"{about}/RECORD"] = "\n".join([*record, f"{about}/RECORD,,", ""]).encode()
    wheel = f"meetpoint-{version}-{tag}.whl"
    with zipfile.ZipFile(directory / wheel, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, data in files.items():
            # With a fixed date and mode, the same files make the same wheel.
            entry = zipfile.ZipInfo(name)
            entry.external_attr = 0o644 << 16
            entry.compress_type = zipfile.ZIP_DEFLATED
            archive.writestr(entry, data)
    return wheel


def digest(data: bytes) -> str:
    """The digest in the format of the RECORD file."""
    return "sha256=" + base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()


def build_wheel(wheel_directory: str, config_settings: Optional[dict] = None, metadata_directory: Optional[str] = None) -> str:
    """The PEP 517 hook that pip calls."""
    return build(Path(wheel_directory), build_library())


def build_sdist(sdist_directory: str, config_settings: Optional[dict] = None) -> str:
    """PEP 517 wants this function."""
    raise NotImplementedError("source distributions are not supported; install from a clone of the repository, or build a wheel")


def main() -> None:
    """The command line."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", type=Path, help="output directory for the wheel")
    parser.add_argument("--library", type=Path, help="use this prebuilt native library")
    parser.add_argument("--platform", metavar="TAG", help="platform tag for a cross-compiled --library, such as win_amd64")
    arguments = parser.parse_args()
    if arguments.platform and not arguments.library:
        parser.error("--platform requires --library")
    arguments.directory.mkdir(parents=True, exist_ok=True)
    print(arguments.directory / build(arguments.directory, arguments.library or build_library(), arguments.platform))


if __name__ == "__main__":
    main()
