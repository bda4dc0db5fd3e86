"""Tests that a release rejects the Mach-O files that macOS cannot load."""

import struct
import tempfile
import unittest
import zipfile
from pathlib import Path
from unittest import mock

from release import cargo, executable, wheels
from release.product import Release
from release.shell import Failure
from release.systems import SYSTEMS

MAGIC = 0xFEEDFACF
PROCESSORS = {"macos-aarch64": 0x0100000C, "macos-x86_64": 0x01000007}
FILE_TYPES = {"executable": 2, "library": 6, "bundle": 8}
UUID_COMMAND = struct.pack("<2I16x", 0x1B, 24)

MACOS = SYSTEMS["macos-aarch64"]
RELEASE = Release("1.0.0", "MIT", "", "", time=0, is_dev=False, maintainer="")


def symbol_table(string_offset: int) -> bytes:
    """Returns an LC_SYMTAB command. None of its other fields is a multiple of 8."""
    return struct.pack("<6I", 2, 24, 1004, 3, string_offset, 13)


def mach_o(*commands: bytes, system: str = MACOS.name, kind: str = "library") -> bytes:
    body = b"".join(commands)
    header = struct.pack("<8I", MAGIC, PROCESSORS[system], 0, FILE_TYPES[kind], len(commands), len(body), 0, 0)
    return header + body


class StringTable(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, data: bytes) -> Path:
        path = self.directory / "built"
        path.write_bytes(data)
        return path

    def test_only_an_aligned_table_is_accepted(self) -> None:
        for system in PROCESSORS:
            for kind in FILE_TYPES:
                with self.subTest(system=system, kind=kind):
                    aligned = mach_o(UUID_COMMAND, symbol_table(4104), system=system, kind=kind)
                    self.assertEqual(executable.read(self.write(aligned), SYSTEMS[system]), aligned)

                    misaligned = mach_o(UUID_COMMAND, symbol_table(4100), system=system, kind=kind)
                    with self.assertRaisesRegex(Failure, "built .* offset 4100"):
                        executable.read(self.write(misaligned), SYSTEMS[system])

    def test_malformed_load_commands_are_rejected(self) -> None:
        truncated = mach_o(UUID_COMMAND, symbol_table(4104))[:-8]
        empty_command = mach_o(struct.pack("<2I", 0x1B, 0), symbol_table(4100))

        for data in (truncated, empty_command):
            with self.assertRaisesRegex(Failure, "malformed"):
                executable.read(self.write(data), MACOS)

    def test_a_misaligned_table_fails_the_step_that_compiled_it(self) -> None:
        self.enterContext(mock.patch.object(cargo, "build_paths", dict))
        destination = self.directory / "exported"

        cargo.export(RELEASE, self.write(b"!<arch>\n"), destination)
        with self.assertRaisesRegex(Failure, "offset 4100"):
            cargo.export(RELEASE, self.write(mach_o(symbol_table(4100))), destination)

    def test_a_wheel_with_a_misaligned_table_is_rejected(self) -> None:
        self.enterContext(mock.patch.object(cargo, "build_paths", dict))
        wheel = self.directory / "meetpoint.whl"
        with zipfile.ZipFile(wheel, "w") as archive:
            archive.writestr("meetpoint/_native.abi3.so", mach_o(symbol_table(4100)))

        with self.assertRaisesRegex(Failure, "offset 4100"):
            wheels.check(RELEASE, MACOS, wheel)
