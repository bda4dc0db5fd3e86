"""The three manifests for winget. They install the archive for Windows as a portable program."""

from pathlib import Path

from .downloads import archive_name, folder_name, sha256
from .product import PUBLISHER, SUMMARY, Release
from .systems import System

IDENTIFIER = "Meetpoint.Meetpoint"
SCHEMA_VERSION = "1.6.0"
PROCESSORS = {"x86_64": "x64", "aarch64": "arm64"}

LOCALE = """\
PackageLocale: en-US
Publisher: {publisher}
PackageName: Meetpoint
PackageUrl: {release.repository}
License: {release.license}
ShortDescription: {summary}
Moniker: meetpoint
"""

INSTALLERS = """\
MinimumOSVersion: 10.0.0.0
InstallerType: zip
NestedInstallerType: portable
Installers:
"""

INSTALLER = """\
- Architecture: {processor}
  InstallerUrl: {url}
  InstallerSha256: {sha256}
  NestedInstallerFiles:
  - RelativeFilePath: {folder}\\{program}
    PortableCommandAlias: meetpoint
"""


def write(release: Release, systems: list[System], out: Path) -> None:
    """Writes the manifests if Windows is among the systems. Its archives must be in `out`."""
    installers = [installer(release, system, out) for system in systems if system.os == "windows"]
    if not installers:
        return
    for suffix, kind, body in (
        ("", "version", "DefaultLocale: en-US\n"),
        (".locale.en-US", "defaultLocale", LOCALE.format(publisher=PUBLISHER, release=release, summary=SUMMARY)),
        (".installer", "installer", INSTALLERS + "".join(installers)),
    ):
        head = f"# yaml-language-server: $schema=https://aka.ms/winget-manifest.{kind}.{SCHEMA_VERSION}.schema.json\n"
        head += f'PackageIdentifier: {IDENTIFIER}\nPackageVersion: "{release.version}"\n'
        (out / f"{IDENTIFIER}{suffix}.yaml").write_text(f"{head}{body}ManifestType: {kind}\nManifestVersion: {SCHEMA_VERSION}\n")


def installer(release: Release, system: System, out: Path) -> str:
    """The entry for one processor."""
    name = archive_name(release, system)
    return INSTALLER.format(
        processor=PROCESSORS[system.processor],
        url=release.url(name),
        sha256=sha256(out / name).upper(),
        folder=folder_name(release, system),
        program=system.program,
    )
