"""Type-checks every Python program in the guides and in API.md against the installed package."""

import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PROGRAM = re.compile(r"(?:<!-- file: (\S+) -->\n)?```python\n(.*?)```", re.DOTALL)
PAGES = [*ROOT.glob("docs/guides/*.md"), *ROOT.glob("addons/manual/*.md"), ROOT / "sdk/python/API.md"]


class Guides(unittest.TestCase):
    def test_programs_pass_mypy(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            for page in PAGES:
                for number, (name, source) in enumerate(PROGRAM.findall(page.read_text())):
                    # Programs import each other by name, so the names must be unique.
                    with Path(directory, name or f"{page.stem}_{number}.py").open("x") as file:
                        file.write(source)

            # The examples may omit annotations, but the bodies of their functions are checked.
            flags = ["--strict", "--allow-untyped-defs", "--allow-untyped-calls"]
            subprocess.run([sys.executable, "-m", "mypy", *flags, "."], cwd=directory, check=True)


if __name__ == "__main__":
    unittest.main()
