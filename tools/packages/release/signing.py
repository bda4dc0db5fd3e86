"""The release key: Ed25519, by the `openssl` program."""

import os
import re
from pathlib import Path

from .shell import Failure, run
from .systems import System

VARIABLE = "MEETPOINT_RELEASE_KEY"
# The DER of an Ed25519 SubjectPublicKeyInfo before the key itself (RFC 8410, section 4).
PUBLIC_KEY_PREFIX = bytes.fromhex("302a300506032b6570032100")


def public_key(private_key: Path | None) -> str | None:
    """The key that programs are built with, in hexadecimal: that of the private key, or else that of the environment."""
    given = os.environ.get(VARIABLE, "").lower() or None
    if given and not re.fullmatch("[0-9a-f]{64}", given):
        raise Failure(f"{VARIABLE} must be 64 hexadecimal digits")
    if private_key is None:
        return given
    der = run("openssl", "pkey", "-in", private_key, "-pubout", "-outform", "DER")
    if not der.startswith(PUBLIC_KEY_PREFIX):
        raise Failure(f"{private_key} is no Ed25519 key")
    derived = der.removeprefix(PUBLIC_KEY_PREFIX).hex()
    if given not in (None, derived):
        raise Failure(f"{VARIABLE} is not the public key of {private_key}")
    return derived


def require_key(programs: dict[System, bytes], key: str) -> None:
    """Fails unless each program contains the key. A program without it would refuse all later releases."""
    for system, data in programs.items():
        if key.encode() not in data and bytes.fromhex(key) not in data:
            raise Failure(f"the program for {system.name} was built with another key or none: build it with {VARIABLE}={key}")


def sign(private_key: Path, file: Path) -> None:
    """Writes the 64 bytes of the signature to FILE.sig."""
    run("openssl", "pkeyutl", "-sign", "-rawin", "-inkey", private_key, "-in", file, "-out", f"{file}.sig")
