"""Checks docs/reference/languages.md against the APIs of Rust, Python, C and JavaScript.

The Python names come from the installed package, and the others from the sources. C_LIBRARY is the
path of the shared C library.
"""

from __future__ import annotations

import ctypes
import inspect
import os
import re
import unittest
from pathlib import Path

import meetpoint
import meetpoint.aiohttp
import meetpoint.testing

SDK = Path(__file__).resolve().parents[2]
HEADER = re.sub(r"(?s)/\*.*?\*/", "", (SDK / "c/meetpoint.h").read_text())
LIBRARY = ctypes.CDLL(os.environ["C_LIBRARY"])
RUST_SOURCE = "".join(
    path.read_text() for crate in ("src", "cluster/src", "testing/src") for path in (SDK / crate).rglob("*.rs")
)
TYPESCRIPT_SOURCE = "".join(path.read_text() for path in (SDK / "js/ts").glob("*.ts"))

# A language that lacks one of these features must not have any name that matches its pattern.
TELLTALE_NAMES = {
    "HTTP client connector": "connector",
    "Permission checks": "may$|peer_denied",
    "WebRTC adapter": "webrtc",
    "Leases": "(?<!re)lease",
    "Logs": "log",
    "Cluster layer": "^(meetpoint_)?cluster",
    "Directory": "directory",
    "Custom server discovery": "(?<!re)source",
    "Test server": "test_?server",
}


def rows(first_column: str) -> list[dict[str, str]]:
    """Returns the rows of all tables whose first column has this title."""
    page = (SDK.parent / "docs/reference/languages.md").read_text()
    found = []

    for table in re.findall(r"(?m)(?:^\|.*\n)+", page):
        titles, _, *body = ([cell.strip(" `") for cell in line.split("|")[1:-1]] for line in table.splitlines())
        if titles[0] == first_column:
            found += [dict(zip(titles, cells)) for cells in body]

    assert found, f"no table starts with the column {first_column}"
    return found


def rust_names() -> set[str]:
    names = set(re.findall(r"(?m)^pub (?:struct|enum|fn) (\w+)", RUST_SOURCE))
    for owner, body in re.findall(r"(?ms)^impl (\w+) \{$(.*?)^\}", RUST_SOURCE):
        names.update(f"{owner}::{method}" for method in re.findall(r"pub (?:async |const )?fn (\w+)", body))
    return names


def python_names() -> set[str]:
    names = {f'"{setting}"' for setting in inspect.signature(meetpoint.Node).parameters}
    names.update(f'"{setting}"' for setting in inspect.signature(meetpoint.Room.channel).parameters)
    names.update(f"aiohttp.{name}" for name in meetpoint.aiohttp.__all__)
    for name, item in {**vars(meetpoint), **vars(meetpoint.testing)}.items():
        names.add(name)
        if inspect.isclass(item) and item.__module__.startswith("meetpoint"):
            members = [*dir(item), *getattr(item, "__annotations__", ())]
            names.update(f"{name}.{member}" for member in members if not member.startswith("_"))
    return names


def c_functions() -> set[str]:
    return set(re.findall(r"(meetpoint_\w+)\(", HEADER))


def c_settings() -> set[str]:
    return set(re.findall(r'("\w+") =>', (SDK / "bindings/src/settings.rs").read_text()))


def javascript_names() -> set[str]:
    declaration = r"(?ms)^export (?:abstract )?(?:class|interface) (\w+)(?: extends (\w+))? \{$(.*?)^\}"
    types = {name: (base, body) for name, base, body in re.findall(declaration, TYPESCRIPT_SOURCE)}
    names = set(types)

    for name, (base, body) in types.items():
        inherited = types[base][1] if base in types else ""
        members = re.findall(r"(?m)^  (?:async |get |readonly )?(\w+)[(?:]", body + inherited)
        if name in ("JoinOptions", "ConnectOptions", "ChannelOptions"):
            names.update(f'"{member}"' for member in members)
        elif name != "LoadOptions":
            names.update(f"{name}.{member}" for member in members)
    return names


NAMES = {
    "Rust": rust_names(),
    "Python": python_names(),
    "C": c_functions() | c_settings(),
    "JavaScript": javascript_names(),
}


class Features(unittest.TestCase):
    def test_listed_items_exist(self) -> None:
        for language, names in NAMES.items():
            listed = {row[language] for row in rows("Feature")} - {"no"}
            self.assertEqual(listed - names, set(), language)

    def test_unsupported_features_are_missing(self) -> None:
        incomplete = {row["Feature"]: row for row in rows("Feature") if "no" in row.values()}
        self.assertEqual(set(incomplete), set(TELLTALE_NAMES))

        for feature, row in incomplete.items():
            matches = re.compile(TELLTALE_NAMES[feature], re.IGNORECASE).search
            self.assertTrue(any(matches(row[language]) for language in NAMES), f"bad pattern for {feature}")

            for language, names in NAMES.items():
                if row[language] == "no":
                    self.assertEqual(list(filter(matches, names)), [], f"{language} supports {feature}")

    def test_the_c_library_exports_every_declared_function(self) -> None:
        self.assertEqual([name for name in c_functions() if not hasattr(LIBRARY, name)], [])

    def test_python_supports_every_c_setting(self) -> None:
        self.assertEqual(c_settings() - NAMES["Python"], set())

    def test_javascript_supports_every_c_setting(self) -> None:
        options = {re.sub("_(.)", lambda match: match[1].upper(), setting) for setting in c_settings()}
        self.assertEqual(options - NAMES["JavaScript"], set())


class CloseReasons(unittest.TestCase):
    def setUp(self) -> None:
        self.rows = rows("Rust")
        self.c_numbers = dict(re.findall(r"(MEETPOINT_REASON_\w+) = ([1-9]\d*)", HEADER))

    def test_every_language_has_exactly_the_listed_reasons(self) -> None:
        (variants,) = re.findall(r"(?ms)^pub enum CloseReason \{(.*?)^\}", RUST_SOURCE)
        (union,) = re.findall(r"type CloseReason =([^;]*);", TYPESCRIPT_SOURCE)
        defined = {
            "Rust": re.findall(r"(?m)^    (\w+)", variants),
            "Python": [reason.name for reason in meetpoint.CloseReason],
            "C": list(self.c_numbers),
            "JavaScript": re.findall(r"\w+", union),
        }

        for language, names in defined.items():
            self.assertCountEqual([row[language] for row in self.rows], names)

    def test_names_numbers_and_transience_agree(self) -> None:
        LIBRARY.meetpoint_close_reason_name.restype = ctypes.c_char_p

        for row in self.rows:
            reason = meetpoint.CloseReason[row["Python"]]
            number = int(self.c_numbers[row["C"]])
            is_transient = row["Transient"] == "yes"

            self.assertEqual(reason.value.title().replace("_", ""), row["Rust"])
            self.assertEqual(reason.value, row["JavaScript"])
            self.assertEqual(LIBRARY.meetpoint_close_reason_name(number), reason.value.encode())
            self.assertEqual(LIBRARY.meetpoint_close_reason_is_transient(number), is_transient, reason)
            self.assertEqual(reason.is_transient, is_transient, reason)


if __name__ == "__main__":
    unittest.main()
