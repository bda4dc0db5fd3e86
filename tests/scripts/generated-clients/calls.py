"""Calls a server with the client that openapi-python-client has generated."""

import hashlib
import importlib
import inspect
import io
import pkgutil
import sys
from pathlib import Path
from types import ModuleType
from typing import Any

import meetpoint_api
from contract import Node, Rest, text_of
from meetpoint_api import AuthenticatedClient, Client, models
from meetpoint_api.api.access import check_pass, put_issuer, put_rules, remove_rules
from meetpoint_api.api.backup import make_backup
from meetpoint_api.api.blocks import get_block_metadata, locate_block, sync_blocks
from meetpoint_api.types import File

# These operations return an endless stream or open a WebSocket.
STREAMS = {"watch_events", "open_messages", "open_messages_in_default"}

url = sys.argv[1]
admin = AuthenticatedClient(url, token=Path("admin-token").read_text())
alice = Node.read(Path("alice.pem"))


def import_everything() -> dict[str, ModuleType]:
    """Imports every generated module, and returns those of the operations by name."""
    found = pkgutil.walk_packages(meetpoint_api.__path__, "meetpoint_api.")
    modules = [importlib.import_module(each.name) for each in found]
    return {each.__name__.split(".")[-1]: each for each in modules if hasattr(each, "sync_detailed")}


def check_examples(operation: dict[str, Any]) -> None:
    """Checks that the models neither lose nor change anything in an operation's examples."""
    for body in [operation.get("requestBody", {}), *operation["responses"].values()]:
        content = body.get("content", {}).get("application/json", {})
        name = content.get("schema", {}).get("$ref", "").split("/")[-1]

        # `NodeMessage` is a union, so it has no class.
        if name not in ("", "NodeMessage"):
            example = content["example"]
            assert getattr(models, name).from_dict(example).to_dict() == example, name


def check_operations() -> None:
    """Checks that no operation is missing, and calls each GET that needs at most a cluster."""
    modules = import_everything()
    operations = Rest(url).operations
    assert modules.keys() == operations.keys(), modules.keys() ^ operations.keys()

    parsed = 0
    for name, (method, _, operation) in operations.items():
        check_examples(operation)

        call = modules[name].sync_detailed
        parameters = inspect.signature(call).parameters.values()
        required = {each.name for each in parameters if each.default is each.empty} - {"client"}
        if method == "get" and required <= {"cluster"} and name not in STREAMS:
            response = call(client=admin, **dict.fromkeys(required, "default"))
            assert response.parsed is not None, (name, response)
            parsed += response.status_code == 200

    assert parsed > 30, parsed


def check_issuer() -> None:
    key = {"kty": "OKP", "crv": "Ed25519", "kid": "one", "x": text_of(alice.key.public_key().public_bytes_raw())}
    body = models.NewIssuer(jwks=models.NewIssuerJwksType0.from_dict({"keys": [key]}), audience="game")
    issuer = put_issuer.sync("default", "python", client=admin, body=body)
    assert isinstance(issuer, models.IssuerView), issuer
    assert (issuer.audience, issuer.keys[0].kid) == ("game", "one"), issuer

    problem = put_issuer.sync("default", "python", client=admin, body=models.NewIssuer())
    assert isinstance(problem, models.Problem) and problem.code == "invalid", problem

    token = ".".join(map(text_of, [b'{"alg":"EdDSA"}', b'{"levels":[1,2]}', b"unsigned"]))
    checked = check_pass.sync("default", client=admin, body=models.PassToCheck(token))
    assert isinstance(checked, models.PassCheck) and checked.claims, checked
    assert checked.claims["levels"] == [1, 2], checked


def check_rules() -> None:
    node = models.AccessTestNode(owner="ann")
    rules = models.AccessRules(
        rules=[models.AccessRule(from_=["*"], to=["*"], allow=["connect"]), models.AccessRule(from_=["*"], allow=["blocks"])],
        tests=[models.AccessTest(from_=node, to=node, allow=["connect"])],
    )
    saved = put_rules.sync("default", client=admin, body=rules)
    assert isinstance(saved, models.AccessRules) and saved.tests, saved
    assert saved.tests[0].from_.owner == "ann", saved
    assert remove_rules.sync_detailed("default", client=admin).status_code == 204


def check_blocks() -> None:
    message = models.NamedMessage(alice.id, models.NamedMessageData.from_dict({"held": True}))
    located = locate_block.sync_detailed("default", "python/1", client=admin, body=message)
    assert located.status_code == 204, located

    metadata = get_block_metadata.sync("default", "films/2 é", client=admin)
    assert isinstance(metadata, models.MetadataView) and metadata.fields["codec"] == "av1", metadata

    # The range of all hashes, followed by an empty sketch. This is not valid UTF-8.
    sketch = bytes(8) + b"\xff" * 8 + bytes(60 * 16)
    signed = alice.header(f"POST /v1/clusters/default/sync/request {hashlib.sha256(sketch).hexdigest()}")
    changes = sync_blocks.sync("default", client=Client(url, headers=signed), body=File(io.BytesIO(sketch)))
    assert isinstance(changes, models.SyncView) and "python/1" in changes.to_dict()["withdraw"], changes


def check_backup() -> None:
    octets = "application/octet-stream"
    for accepted, media_type in [("*/*", "application/vnd.sqlite3"), (octets, octets)]:
        backup = make_backup.sync_detailed(client=admin.with_headers({"Accept": accepted}))
        assert isinstance(backup.parsed, File), backup
        assert backup.parsed.payload.read(16) == b"SQLite format 3\0"
        assert backup.headers["content-type"] == media_type, backup.headers


check_issuer()
check_blocks()
check_rules()
check_operations()
check_backup()
print("the generated Python client works")
