"""Reads the headers of programs and libraries: ELF, PE and Mach-O."""

import struct
from pathlib import Path

from .shell import Failure
from .systems import System

ELF_MACHINES = {62: "linux-x86_64", 183: "linux-aarch64"}
PE_MACHINES = {0x8664: "windows-x86_64"}
MACH_O_MACHINES = {0x01000007: "macos-x86_64", 0x0100000C: "macos-aarch64"}
PT_INTERP = 3

MACH_O_MAGIC = b"\xcf\xfa\xed\xfe"
MACH_O_HEADER_BYTES = 32
# Each load command starts with its type and its size.
MIN_LOAD_COMMAND_BYTES = 8
LC_SYMTAB = 2
# The dynamic loader of macOS 27 requires this. Older versions load misaligned files too.
STRING_TABLE_ALIGNMENT_BYTES = 8


def read(path: Path, system: System) -> bytes:
    """Returns the file's content. Fails if it is for another system, or cannot be loaded there."""
    data = path.read_bytes()
    found = system_of(data)
    if found != system.name:
        raise Failure(f"{path} is made for {found or 'no known system'}, and not for {system.name}")

    check_string_table(path, data)
    return data


def check_string_table(path: Path, data: bytes) -> None:
    """Fails if `data` is a Mach-O file with a misaligned string table. Ignores other formats."""
    if not data.startswith(MACH_O_MAGIC):
        return

    try:
        offset = string_table_offset(data)
    except (struct.error, ValueError) as error:
        raise Failure(f"{path} has malformed Mach-O load commands: build it again") from error

    if offset is not None and offset % STRING_TABLE_ALIGNMENT_BYTES != 0:
        raise Failure(
            f"{path} would not load on macOS 27, because its string table is at offset {offset}, "
            f"which is not a multiple of {STRING_TABLE_ALIGNMENT_BYTES}: "
            "build it with the Rust version that the release workflow uses"
        )


def string_table_offset(mach_o: bytes) -> int | None:
    """Returns the `stroff` field of the LC_SYMTAB load command, if the file has that command."""
    start = MACH_O_HEADER_BYTES
    for _ in range(number("I", mach_o, 16)):
        if number("I", mach_o, start) == LC_SYMTAB:
            return number("I", mach_o, start + 16)

        size = number("I", mach_o, start + 4)
        if size < MIN_LOAD_COMMAND_BYTES:
            raise ValueError(f"the load command at offset {start} is only {size} bytes long")
        start += size

    return None


def system_of(data: bytes) -> str | None:
    """The name of the system that runs this file."""
    try:
        if data.startswith(b"\x7fELF"):
            return ELF_MACHINES.get(number("H", data, 18))
        if data.startswith(b"MZ"):
            return PE_MACHINES.get(number("H", data, number("I", data, 60) + 4))
        if data.startswith(MACH_O_MAGIC):
            return MACH_O_MACHINES.get(number("I", data, 4))
    except struct.error:
        pass
    return None


def is_static(elf: bytes) -> bool:
    """Whether the program starts without a dynamic loader."""
    start, size, count = number("Q", elf, 32), number("H", elf, 54), number("H", elf, 56)
    return all(number("I", elf, start + index * size) != PT_INTERP for index in range(count))


def number(kind: str, data: bytes, offset: int) -> int:
    """A little-endian integer; `kind` is a format character of `struct`."""
    return int(struct.unpack_from(f"<{kind}", data, offset)[0])
