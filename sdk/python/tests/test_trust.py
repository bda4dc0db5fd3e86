"""The verification of peers, with the server of tests/scripts/languages."""

from __future__ import annotations

import unittest

import meetpoint
from test_meetpoint import node


class Trust(unittest.IsolatedAsyncioTestCase):
    async def test_only_pinned_peers_are_accepted(self) -> None:
        async with (
            node("trust-nas", queue_connections=True) as nas,
            node("trust-stranger") as stranger,
            node("trust-laptop", trust_peer={"storage": nas.id}, post_quantum="require") as laptop,
        ):
            self.assertEqual((await laptop.connect_when_present("storage")).peer_name, "storage")

            for caller, peer in ((laptop, stranger), (stranger, laptop)):
                with self.assertRaises(meetpoint.Refused) as caught:
                    await caller.connect(peer.id)
                self.assertEqual(caught.exception.code, "untrusted_peer")

    async def test_a_missing_key_does_not_turn_the_verification_off(self) -> None:
        for missing in ([], None):
            with self.assertRaisesRegex(ValueError, "trust_issuer"):
                node("trust-nobody", trust_issuer=missing)


if __name__ == "__main__":
    unittest.main()
