"""An application's backend, whose key is in the file ISSUER_KEY. `backend.py OWNER NODE` prints a pass."""

import base64
import json
import os
import subprocess
import sys
import time


def encoded(data: bytes) -> bytes:
    return base64.urlsafe_b64encode(data).rstrip(b"=")


def sign(owner: str, node_id: str, seconds: int = 600) -> str:
    claims = {
        "iss": "backend",
        "aud": "meetpoint:default",
        "sub": owner,
        "exp": int(time.time()) + seconds,
        "node": node_id,
        "tags": ["player"],
        "rooms": ["game", "Friday night"],
    }
    signed = b".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "RS256"}, claims))
    command = ["openssl", "dgst", "-sha256", "-sign", os.environ["ISSUER_KEY"]]
    return (signed + b"." + encoded(subprocess.check_output(command, input=signed))).decode()


if __name__ == "__main__":
    print(sign(sys.argv[1], sys.argv[2]))
