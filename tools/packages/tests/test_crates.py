"""Tests the metadata that a registry displays, which cannot be changed after publishing."""

import re
import unittest
from pathlib import Path

from release import cargo
from release.shell import ROOT

# These features expose internals to our own tests.
INTERNAL_FEATURES = {"fuzzing", "simulation", "testing"}
# The registry rejects a crate with more keywords or categories.
MAX_LABELS = 5


class Metadata(unittest.TestCase):
    def setUp(self) -> None:
        self.crates = [crate for crate in cargo.workspace()["packages"] if crate["publish"] != []]

    def test_each_crate_has_keywords_and_categories(self) -> None:
        for crate in self.crates:
            for field in ("keywords", "categories"):
                self.assertIn(len(crate[field]), range(1, MAX_LABELS + 1), f"the {field} of {crate['name']}")

    def test_each_crate_has_a_readme_with_absolute_links_to_existing_files(self) -> None:
        for crate in self.crates:
            self.assertTrue(crate["readme"], f"{crate['name']} has no README")
            readme = Path(crate["manifest_path"]).parent / crate["readme"]
            prefix = f"{crate['repository']}/blob/main/"

            for link in re.findall(r"\]\(([^)#]+)", readme.read_text()):
                self.assertTrue(link.startswith("https://"), f"{readme} has the relative link {link}")
                if link.startswith(prefix):
                    self.assertTrue((ROOT / link.removeprefix(prefix)).exists(), f"{readme} links to {link}")

    def test_the_documentation_of_each_library_includes_its_public_features(self) -> None:
        for crate in self.crates:
            settings = (crate["metadata"] or {}).get("docs", {}).get("rs", {})
            if settings.get("all-features") or crate["name"] == "meetpoint-cli":
                continue

            documented = {"default", *crate["features"].get("default", []), *settings.get("features", [])}
            self.assertEqual(set(crate["features"]) - documented - INTERNAL_FEATURES, set(), crate["name"])
