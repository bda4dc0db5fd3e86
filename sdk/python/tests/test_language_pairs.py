"""Tests dial and listen between every pair of Rust, Python, C and JavaScript, in both directions.

Each language has a program `language_peer URL TOKEN NAME [PEER]`, which dials PEER or otherwise
listens. The listener speaks first and sends the dialer's name. The dialer sends a payload and EOF.
The listener then writes the payload back and exits without flushing, closing or leaving.

tests/scripts/languages starts the server and sets the environment.
"""

import itertools
import os
import subprocess
import sys
import unittest
from pathlib import Path

SERVER = [os.environ["MEETPOINT_URL"], os.environ["MEETPOINT_TOKEN"]]
PEERS = {
    "rust": [os.environ["RUST_PEER"]],
    "python": [sys.executable, str(Path(__file__).with_name("language_peer.py"))],
    "c": [os.environ["C_PEER"]],
}
if "MEETPOINT_NPM_PACKAGE" in os.environ:
    PEERS["js"] = ["node", str(Path(__file__).resolve().parents[2] / "js/tests/language_peer.js")]
# This only detects a hang, and must be long enough for a heavily loaded machine.
EXIT_TIMEOUT_S = 180


class LanguagePairs(unittest.TestCase):
    def start(self, language: str, *names: str) -> subprocess.Popen[bytes]:
        process = subprocess.Popen([*PEERS[language], *SERVER, *names])
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def test_every_language_dials_every_language(self) -> None:
        for dialer, listener in itertools.product(PEERS, repeat=2):
            with self.subTest(dialer=dialer, listener=listener):
                listener_name = f"{listener}-for-{dialer}"
                dialing = self.start(dialer, f"{dialer}-to-{listener}", listener_name)
                listening = self.start(listener, listener_name)

                self.assertEqual(dialing.wait(EXIT_TIMEOUT_S), 0)
                self.assertEqual(listening.wait(EXIT_TIMEOUT_S), 0)


if __name__ == "__main__":
    unittest.main()
