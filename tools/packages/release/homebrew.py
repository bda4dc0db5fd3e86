"""The formula for a Homebrew tap. It installs the archives for macOS and Linux."""

from pathlib import Path

from .downloads import archive_name, sha256
from .product import SUMMARY, Release
from .systems import System

PROCESSORS = {"aarch64": "arm", "x86_64": "intel"}

FORMULA = """\
class Meetpoint < Formula
  desc "{summary}"
  homepage "{release.repository}"
  version "{release.version}"
  license any_of: [{licenses}]

{downloads}
  def install
    bin.install "meetpoint"
    doc.install Dir["LICENSE-*"]
    generate_completions_from_executable(bin/"meetpoint", "completions")
    man1.mkpath
    system bin/"meetpoint", "man", man1
  end

  test do
    assert_match version.to_s, shell_output("#{{bin}}/meetpoint --version")
  end
end
"""

DOWNLOAD = """\
    on_{processor} do
      url "{url}"
      sha256 "{sha256}"
    end
"""


def write(release: Release, systems: list[System], out: Path) -> None:
    """Writes meetpoint.rb for those of the systems that Homebrew has. Their archives must be in `out`."""
    blocks = []
    for os in ("macos", "linux"):
        if downloads := [download(release, system, out) for system in systems if system.os == os]:
            blocks.append(f"  on_{os} do\n{''.join(downloads)}  end\n")
    if blocks:
        licenses = ", ".join(f'"{name}"' for name in release.license.split(" OR "))
        (out / "meetpoint.rb").write_text(FORMULA.format(summary=SUMMARY, release=release, licenses=licenses, downloads="\n".join(blocks)))


def download(release: Release, system: System, out: Path) -> str:
    """The block for one processor."""
    name = archive_name(release, system)
    return DOWNLOAD.format(processor=PROCESSORS[system.processor], url=release.url(name), sha256=sha256(out / name))
