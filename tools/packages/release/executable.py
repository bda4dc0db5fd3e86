"""Reads the headers of programs and libraries: ELF, PE and Mach-O."""

import struct
from pathlib import Path

from .shell import Failure
from .systems import System

ELF_MACHINES = {62: "linux-x86_64", 183: "linux-aarch64"}
PE_MACHINES = {0x8664: "windows-x86_64"}
MACH_O_MACHINES = {0x01000007: "macos-x86_64", 0x0100000C: "macos-aarch64"}
PT_INTERP = 3


def read(path: Path, system: System) -> bytes:
    """The file's content. Fails if the file is made for another system."""
    data = path.read_bytes()
    found = system_of(data)
    if found != system.name:
        raise Failure(f"{path} is made for {found or 'no known system'}, and not for {system.name}")
    return data


def system_of(data: bytes) -> str | None:
    """The name of the system that runs this file."""
    try:
        if data.startswith(b"\x7fELF"):
            return ELF_MACHINES.get(number("H", data, 18))
        if data.startswith(b"MZ"):
            return PE_MACHINES.get(number("H", data, number("I", data, 60) + 4))
        if data.startswith(b"\xcf\xfa\xed\xfe"):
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
