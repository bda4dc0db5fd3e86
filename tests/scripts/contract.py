"""Two clients of the directory of blocks that know only the server's documents: one openapi.yaml, one asyncapi.yaml.

Paths, names and addresses come from the documents, and every message is validated against their schemas. Each client works through
the whole contract of a storage network, and through the requests that a server has to refuse.

    contract.py URL FOLDER      FOLDER has the server's `admin-token` and `viewer-token`, and `alice.pem` and `bob.pem`, the private keys
                                of two nodes that are present
"""

import base64
import hashlib
import json
import pathlib
import sys
import time
import uuid

import jsonschema_rs
import requests
import websockets
import yaml
from cryptography.hazmat.primitives import serialization
from websockets.sync.client import connect

REQUEST_TIMEOUT_S = 20
DAY_MS = 24 * 60 * 60 * 1000


def now_ms():
    return int(time.time() * 1000)


def text_of(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def as_json(value):
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


class Node:
    """A node's key."""

    def __init__(self, key):
        self.key = key
        raw = key.public_key().public_bytes(serialization.Encoding.Raw, serialization.PublicFormat.Raw)
        self.id = base64.b32encode(raw).decode().rstrip("=").lower()

    @classmethod
    def read(cls, file):
        return cls(serialization.load_pem_private_key(file.read_bytes(), None))

    def sign(self, payload, timestamp=None):
        timestamp = now_ms() if timestamp is None else timestamp
        text = f"meetpoint/v1/signed\n{timestamp}\n{self.id}\n{payload}"
        signature = text_of(self.key.sign(text.encode()))
        return {"payload": payload, "timestamp": timestamp, "nodeId": self.id, "signature": signature}

    def header(self, request):
        return {"Authorization": "Node " + text_of(as_json(self.sign(request)).encode())}


class Document:
    """A contract, as the server gives it."""

    def __init__(self, url, name):
        self.content = yaml.safe_load(requests.get(f"{url}/{name}", timeout=REQUEST_TIMEOUT_S).text)

    def resolve(self, value):
        while "$ref" in value:
            found = self.content
            for part in value["$ref"].removeprefix("#/").split("/"):
                found = found[part.replace("~1", "/").replace("~0", "~")]
            value = found
        return value

    def misfit(self, schema, value):
        """Returns the reason why a value does not fit a schema, if there is one."""
        known = {"schemas": self.content["components"]["schemas"]}
        root = {"$schema": "https://json-schema.org/draft/2020-12/schema", "components": known, "allOf": [schema]}
        error = next(jsonschema_rs.iter_errors(root, value), None)
        return error and f"{error.message} at {error.instance_path}"

    def hold(self, schema, value):
        misfit = self.misfit(schema, value)
        assert misfit is None, f"{misfit}\n{as_json(value)[:2000]}"


class Rest:
    """A client of openapi.yaml."""

    def __init__(self, url):
        self.url, self.document = url, Document(url, "openapi.yaml")
        self.operations = {
            operation["operationId"]: (method, path, operation)
            for path, item in self.document.content["paths"].items()
            for method, operation in item.items()
            if method in ("get", "put", "post", "delete", "patch")
        }

    def call(self, name, expected, by, body=None, query=None, is_fitting=True, **parameters):
        """Calls an operation as a node or with a token. Gives the answer, whose status and body the document knows."""
        method, path, operation = self.operations[name]
        for parameter in operation.get("parameters", []):
            if parameter["in"] == "path":
                value = requests.utils.quote(parameters.pop(parameter["name"]), safe="")
                path = path.replace("{" + parameter["name"] + "}", value)
        assert not parameters, f"{name} has no {parameters}"
        if query:
            path += "?" + requests.compat.urlencode(query)
        (media_type, content) = next(iter(operation.get("requestBody", {"content": {None: None}})["content"].items()))
        data = body if isinstance(body, bytes) or body is None else as_json(body).encode()
        if body is not None and not isinstance(body, bytes) and is_fitting:
            self.document.hold(content["schema"], body)
        line = f"{method.upper()} {path}"
        if isinstance(body, bytes):
            line += " " + hashlib.sha256(body).hexdigest()
        headers = by.header(line) if isinstance(by, Node) else {"Authorization": f"Bearer {by}"} if by else {}
        if body is not None:
            headers["Content-Type"] = media_type
        answer = requests.request(method, self.url + path, headers=headers, data=data, timeout=REQUEST_TIMEOUT_S)
        responses = operation["responses"]
        described = self.document.resolve(responses.get(str(answer.status_code)) or responses["default"])
        value = answer.json() if answer.content else None
        if value is not None:
            media_type = answer.headers["content-type"].split(";")[0]
            self.document.hold(described["content"][media_type]["schema"], value)
        wanted = expected if isinstance(expected, int) else None
        code = value.get("code") if isinstance(value, dict) and answer.status_code >= 400 else None
        assert answer.status_code == wanted or code == expected, f"{name}: {expected} is not {answer.status_code} {value}"
        return value


class Talk:
    """A client of the channel `messages` of asyncapi.yaml."""

    def __init__(self, url, document, by, types=""):
        self.document = document
        channel = document.content["channels"]["messages"]
        path = channel["address"].replace("{cluster}", channel["parameters"]["cluster"]["default"])
        path += f"?types={types}" if types else ""
        headers = by.header(f"GET {path}") if isinstance(by, Node) else {"Authorization": f"Bearer {by}"}
        self.connection = connect("ws" + url.removeprefix("http") + path, additional_headers=headers)
        self.messages = [document.resolve(message) for message in channel["messages"].values()]

    def __enter__(self):
        self.socket = self.connection.__enter__()
        return self

    def __exit__(self, *error):
        self.connection.__exit__(*error)

    def next(self):
        message = json.loads(self.socket.recv(timeout=REQUEST_TIMEOUT_S))
        schemas = [described["payload"] for described in self.messages if described["name"] == message["type"]]
        misfits = [self.document.misfit(schema, message) for schema in schemas]
        assert None in misfits, f"{message}\n{misfits}"
        return message

    def until(self, fits):
        while not fits(message := self.next()):
            pass
        return message

    def ask(self, frame, expected=None):
        """Sends a frame and gives what its answer has, which is of this type or a problem with this code."""
        self.socket.send(as_json(frame) if isinstance(frame, dict) else frame)
        name = frame.get("signature") if isinstance(frame, dict) else None
        answer = self.until(lambda message: "answerTo" in message and message["answerTo"] == name)
        found = answer["data"]["code"] if answer["type"] == "system:problem" else answer["type"]
        assert expected in (None, found), f"{expected}: {answer}"
        return answer["data"]

    def report(self, operation, node, data, expected=None):
        """Sends a node's message by an operation of the document. Its answer is one that the operation has."""
        described = self.document.content["operations"][operation.split("/")[0]]
        messages = {link["$ref"].split("/")[-1]: self.document.resolve(link) for link in described["messages"]}
        message = messages[operation.split("/")[-1]]
        said = {"type": message["name"], "data": data, "timestamp": now_ms(), "sender": f"node:{node.id}"}
        frame = node.sign(as_json(said))
        signed = self.document.resolve(message["payload"])
        self.document.hold(signed, frame)
        self.document.hold(signed["allOf"][1]["properties"]["payload"]["contentSchema"], said)
        replies = [self.document.resolve(link)["name"] for link in described["reply"]["messages"]]
        assert expected in (None, *replies), f"{operation} is not answered by {expected}"
        return self.ask(frame, expected)


def update(kind, block, data):
    return {"type": kind, "blockId": block, "data": data}


def batch(*updates, timestamp=None):
    timestamp = now_ms() if timestamp is None else timestamp
    return as_json({"batchId": uuid.uuid4().hex, "timestamp": timestamp, "updates": updates})


def by_rest(url, alice, bob, admin, viewer):
    rest = Rest(url)
    film, place = "films/1 é", {"cluster": "default"}
    held = update("LOCATION", film, {"held": True})
    known = update("METADATA", film, {"size": 7, "redundancy": 2, "fields": {"codec": "av1"}})
    answer = rest.call("report_blocks", 200, None, alice.sign(batch(held, known)), **place)
    assert (answer["accepted"], answer["rejected"]) == (2, []), answer
    for suffix, where in (("", place), ("_in_default", {})):
        single = {"block": film, **where}
        rest.call(f"heat_block{suffix}", 204, None, alice.sign(as_json(update("TEMPERATURE", film, {"amount": 2}))), **single)
        rest.call(f"heat_block{suffix}", 204, admin, {"nodeId": alice.id, "data": {"amount": 2}}, **single)
        rest.call(f"locate_block{suffix}", 204, None, bob.sign(as_json(update("LOCATION", film, {"held": True}))), **single)
        for by in (alice, viewer):
            block = rest.call(f"get_block{suffix}", 200, by, **single)
            assert {holder["nodeId"] for holder in block["holders"]} == {alice.id, bob.id}, block
            assert rest.call(f"get_block_metadata{suffix}", 200, by, **single)["size"] == 7
        rest.call(f"locate_block{suffix}", 204, admin, {"nodeId": bob.id, "data": {"held": False}}, **single)
        rare = rest.call("list_rare_blocks", 200, viewer, **place)
        assert rare["activeNodes"] >= 2, rare
    # A range of all hashes, and a sketch without blocks.
    empty = bytes(8) + b"\xff" * 8 + bytes(60 * 16)
    assert rest.call("sync_blocks", 200, alice, empty, **place)["withdraw"] == [film]

    rest.call("get_block", "unknown_block", viewer, block="films/2", **place)
    rest.call("get_block", "unauthorized", None, block=film, **place)
    forged = alice.sign(batch(held)) | {"nodeId": bob.id}
    rest.call("report_blocks", "bad_signature", None, forged, **place)
    for skew_ms in (-DAY_MS, DAY_MS):
        late = alice.sign(batch(held), now_ms() + skew_ms)
        rest.call("report_blocks", "clock_skew", None, late, **place)
    rest.call("report_blocks", "invalid", None, alice.sign(batch(held, timestamp=now_ms() - 2 * DAY_MS)), **place)
    hostile = [update("LOCATION", block, {"held": True}) for block in ("", "a\nb", "a\0b", "x" * 257, "\u0085")]
    hostile.append(update("METADATA", "a", {"fields": {"much": "x" * 9000}}))
    answer = rest.call("report_blocks", 200, None, alice.sign(batch(*hostile, held)), **place)
    assert [each["index"] for each in answer["rejected"]] == list(range(len(hostile))), answer
    rest.call("report_blocks", "body_too_large", None, alice.sign("x" * 70000), **place)


def is_spread(told, block, holders):
    """Whether a message tells that so many present nodes have the block."""
    data = told["data"]
    return told["type"] == "block:location" and (data["blockId"], data["activeHolders"]) == (block, holders)


def by_messages(url, alice, bob, viewer):
    document = Document(url, "asyncapi.yaml")
    film, types = "films/2 é", "block:location,block:temperature,metadata:update,node:leave"
    with Talk(url, document, viewer, types) as watch, Talk(url, document, alice) as talk:
        answer = talk.report("report/locate", alice, {"blockId": film, "held": True}, "system:accepted")
        assert (answer["accepted"], answer["rejected"]) == (1, []), answer
        watch.until(lambda told: is_spread(told, film, 1))
        metadata = {"size": 7, "redundancy": 2, "fields": {"codec": "av1"}}
        talk.report("report/describe", alice, {"blockId": film, "metadata": metadata}, "system:accepted")
        told = watch.until(lambda told: told["type"] == "metadata:update")
        assert told["data"]["metadata"]["size"] == 7, told
        uses = {"batchId": uuid.uuid4().hex, "updates": [{"blockId": film, "amount": 20}]}
        assert not talk.report("report/heat", alice, uses, "system:accepted")["repeated"]
        assert talk.report("report/heat", alice, uses, "system:accepted")["repeated"]
        told = watch.until(lambda told: told["type"] == "block:temperature")
        assert 19 < told["data"]["temperature"] <= 20, told
        talk.report("report/locate", bob, {"blockId": film, "held": True}, "system:accepted")
        watch.until(lambda told: is_spread(told, film, 2))
        everything = {"first": "0" * 16, "last": "f" * 16, "sketch": text_of(bytes(60 * 16))}
        assert film in talk.report("compare", alice, everything, "block:sync")["withdraw"]
        changes = talk.report("follow", alice, {}, "metadata:sync")
        assert film in [item["blockId"] for item in changes["items"]], changes
        assert talk.report("follow", alice, {"after": changes["next"]}, "metadata:sync")["items"] == []
        here = {"addresses": ["203.0.113.7:9000"], "region": "eu-west", "metrics": {"uptimeMs": 5, "operationsDone": 1}}
        for message in ("announce", "status"):
            assert talk.report(f"announce/{message}", alice, here, "node:announce")["until"] > now_ms()
        talk.report("leave", alice, {}, "system:accepted")
        talk.report("ping", alice, {}, "system:pong")
        talk.ask({"type": "system:ping"}, "system:pong")
        refused_messages(talk, alice, bob)
    with Talk(url, document, alice) as talk:
        talk.socket.send("x" * 70000)
        try:
            while True:
                talk.next()
        except websockets.ConnectionClosed as closed:
            assert closed.rcvd.code == 1009, closed


def refused_messages(talk, alice, bob):
    said = {"type": "block:location", "data": {"blockId": "a", "held": True}, "timestamp": now_ms(), "sender": f"node:{alice.id}"}
    good = alice.sign(as_json(said))
    talk.ask(good | {"payload": as_json(said | {"data": {"blockId": "b", "held": True}})}, "bad_signature")
    talk.ask(good | {"nodeId": bob.id}, "bad_signature")
    talk.ask(bob.sign(as_json(said)), "invalid")
    for skew_ms in (-DAY_MS, DAY_MS):
        talk.ask(alice.sign(as_json(said), now_ms() + skew_ms), "clock_skew")
    talk.ask(alice.sign(as_json(said | {"timestamp": now_ms() - 2 * DAY_MS})), "invalid")
    talk.ask(alice.sign(as_json(said | {"type": "block:eat"})), "invalid")
    talk.ask(said, "bad_signature")
    talk.ask("{", "bad_json")
    hostile = [{"blockId": block, "held": True} for block in ("", "a\nb", "a\0b", "x" * 257, "\u0085")] + [{}, 5]
    answer = talk.ask(alice.sign(as_json(said | {"data": {"updates": hostile + [said["data"]]}})), "system:accepted")
    assert [each["index"] for each in answer["rejected"]] == list(range(len(hostile))), answer


def main():
    url, folder = sys.argv[1], pathlib.Path(sys.argv[2])
    alice, bob = (Node.read(folder / f"{name}.pem") for name in ("alice", "bob"))
    admin, viewer = ((folder / f"{role}-token").read_text().strip() for role in ("admin", "viewer"))
    by_rest(url, alice, bob, admin, viewer)
    print("a client of openapi.yaml works through the contract")
    by_messages(url, alice, bob, viewer)
    print("a client of asyncapi.yaml works through the contract")


if __name__ == "__main__":
    main()
