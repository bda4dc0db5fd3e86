"""The Debian packages, in the format of deb(5): `meetpoint` for each processor, and `meetpoint-programs` for all.

The programs of other systems are a package of their own, because only a server has a use for them.
"""

import email.utils
import hashlib
import lzma
import math
from pathlib import Path

from .archive import Entry, Tree, below, gz, tar
from .product import PROGRAMS_FOLDER, SUMMARY, Release
from .shell import PACKAGES, ROOT, Failure
from .systems import System

SOURCES = PACKAGES / "debian"
COMPLETIONS = {
    "completions/meetpoint.bash": "usr/share/bash-completion/completions/meetpoint",
    "completions/_meetpoint": "usr/share/zsh/vendor-completions/_meetpoint",
    "completions/meetpoint.fish": "usr/share/fish/vendor_completions.d/meetpoint.fish",
}

DESCRIPTION = f"""{SUMMARY}
 Meetpoint finds direct paths through NATs, and relays where there is none.
 This package has the node, the operator's tools and the rendezvous server.
 The server does not run until meetpoint.service is enabled."""

PROGRAMS_DESCRIPTION = """Programs that a Meetpoint server hands out
 A rendezvous server installs and upgrades Meetpoint on other machines.
 With this package it has the program for each supported system."""


def write_main(release: Release, system: System, program: bytes, licenses: Tree, manuals: Tree, out: Path) -> None:
    """Writes the package `meetpoint`."""
    tree = {
        "usr/bin/meetpoint": Entry(program, 0o755),
        "usr/lib/systemd/system/meetpoint.service": Entry(unit().encode()),
        # The file may get secrets. systemd reads it as root.
        "etc/meetpoint/server.env": Entry((SOURCES / "server.env").read_bytes(), 0o600),
        "usr/share/doc/meetpoint/examples/several.conf": Entry((ROOT / "docker/several.conf").read_bytes()),
        "usr/share/lintian/overrides/meetpoint": Entry((SOURCES / "lintian-overrides").read_bytes()),
    }
    for path, entry in manuals.items():
        if path in COMPLETIONS:
            tree[COMPLETIONS[path]] = entry
        elif path.startswith("man/"):
            tree[f"usr/share/man/man1/{Path(path).name}.gz"] = Entry(gz(entry.data or b""))
    control = {name: Entry((SOURCES / name).read_bytes(), 0o755) for name in ("postinst", "prerm", "postrm")}
    control["conffiles"] = Entry("".join(f"/{path}\n" for path in sorted(tree) if path.startswith("etc/")).encode())
    control["triggers"] = Entry(f"interest-noawait /{PROGRAMS_FOLDER}\n".encode())
    fields = {
        "Package": "meetpoint",
        "Architecture": system.architecture,
        "Depends": "passwd",
        "Recommends": f"ca-certificates, meetpoint-programs (= {version(release)})",
        "Description": DESCRIPTION,
    }
    write(release, fields, control, tree | documentation(release, "meetpoint", licenses), out)


def write_programs(release: Release, programs: Tree, licenses: Tree, out: Path) -> None:
    """Writes the package `meetpoint-programs`."""
    fields = {"Package": "meetpoint-programs", "Architecture": "all", "Enhances": "meetpoint", "Description": PROGRAMS_DESCRIPTION}
    write(release, fields, {}, below(PROGRAMS_FOLDER, programs) | documentation(release, "meetpoint-programs", licenses), out)


def version(release: Release) -> str:
    """Debian sorts 1.0.0~rc.1 before 1.0.0, and 1.0.0-rc.1 after it."""
    return release.version.replace("-", "~")


def unit() -> str:
    """docker/meetpoint.service with the package's paths and user.

    DynamicUser stays: systemd takes a user that exists, and keeps the data where a unit that was installed by hand has left them.
    """
    text = (ROOT / "docker/meetpoint.service").read_text()
    text = text[text.index("[Unit]") :]
    for old, new in {
        "ExecStart=/usr/local/bin/": "ExecStart=/usr/bin/",
        "\nStateDirectory=": f"\nEnvironment=MEETPOINT_PROGRAMS=/{PROGRAMS_FOLDER}\nStateDirectory=",
        "# A temporary user,": "# The package's user,",
        "\nDynamicUser=": "\nUser=meetpoint\nDynamicUser=",
    }.items():
        if text.count(old) != 1:
            raise Failure(f"docker/meetpoint.service must contain {old.strip()!r} once")
        text = text.replace(old, new)
    return "# Set flags in /etc/meetpoint/server.env, and change this unit with `systemctl edit meetpoint`.\n\n" + text


def documentation(release: Release, package: str, licenses: Tree) -> Tree:
    """The files that Debian's policy wants in /usr/share/doc."""
    notice = f"Source: {release.repository}\nLicense: {release.license}\n\nThe Apache License is in /usr/share/common-licenses/Apache-2.0.\n\n"
    changelog = (
        f"meetpoint ({version(release)}) stable; urgency=medium\n\n  * See CHANGELOG.md in the source.\n\n"
        f" -- {release.maintainer}  {email.utils.formatdate(release.time).replace('-0000', '+0000')}\n"
    )
    files = {
        "copyright": Entry(notice.encode() + (licenses["LICENSE-MIT"].data or b"")),
        "third-party.gz": Entry(gz(licenses["LICENSE-THIRD-PARTY"].data or b"")),
        "changelog.gz": Entry(gz(changelog.encode())),
    }
    return below(f"usr/share/doc/{package}", files)


def write(release: Release, fields: dict[str, str], control: Tree, tree: Tree, out: Path) -> None:
    """Adds what all packages have, and writes one."""
    files = {path: entry.data or b"" for path, entry in sorted(tree.items())}
    common = {
        "Package": fields["Package"],
        **({} if fields["Package"] == "meetpoint" else {"Source": "meetpoint"}),
        "Version": version(release),
        "Maintainer": release.maintainer,
        "Installed-Size": str(sum(math.ceil(len(data) / 1024) for data in files.values())),
        "Section": "net",
        "Priority": "optional",
        "Homepage": release.repository,
    }
    sums = [f"{hashlib.md5(data, usedforsecurity=False).hexdigest()}  {path}\n" for path, data in files.items() if not path.startswith("etc/")]
    control = control | {
        "control": Entry("".join(f"{name}: {value}\n" for name, value in (common | fields).items()).encode()),
        "md5sums": Entry("".join(sums).encode()),
    }
    data = tar(tree, release.time, "./")
    # Not zstd, which dpkg reads only from Debian 12 on.
    members = {"debian-binary": b"2.0\n", "control.tar.gz": gz(tar(control, release.time, "./"))}
    members |= {"data.tar": data} if release.is_dev else {"data.tar.xz": lzma.compress(data)}
    # The name has no tilde, because GitHub renames such files and SHA256SUMS would then not match.
    with (out / f"{fields['Package']}_{release.version}_{fields['Architecture']}.deb").open("wb") as file:
        file.write(b"!<arch>\n")
        for name, content in members.items():
            file.write(f"{name:<16}{release.time:<12}{0:<6}{0:<6}{100644:<8}{len(content):<10}`\n".encode())
            file.writelines([content, b"\n" * (len(content) % 2)])
