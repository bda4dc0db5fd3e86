"""The image for all processors as one archive in the OCI image layout, written without an engine.

`index.json` names the image for all processors VERSION, and each single one VERSION-ARCHITECTURE. Docker's classic image store
reads only `manifest.json`, and has no names for several processors, so it gets the single ones. `latest`, which the manual's
commands use, is the image for all processors, and in the classic store that for amd64.
"""

import hashlib
import json
import time
from pathlib import Path
from typing import Any

from . import dockerfile, tools
from .archive import Entry, Tree, below, gz, tar
from .product import PROGRAMS_FOLDER, Release
from .systems import System

MEDIA_TYPE = "application/vnd.oci.image."
Descriptor = dict[str, Any]


class Layout:
    """The blobs of an archive."""

    def __init__(self, release: Release) -> None:
        self.release = release
        self.files: Tree = {}

    def add(self, kind: str, data: bytes) -> Descriptor:
        """Stores a blob."""
        descriptor = {"mediaType": MEDIA_TYPE + kind, "digest": digest(data), "size": len(data)}
        self.files[blob_path(descriptor)] = Entry(data)
        return descriptor

    def add_document(self, kind: str, fields: dict[str, Any]) -> Descriptor:
        """Stores a manifest or an index."""
        return self.add(kind, encode({"schemaVersion": 2, "mediaType": MEDIA_TYPE + kind, **fields}))

    def add_layer(self, tree: Tree) -> tuple[Descriptor, str]:
        """Stores a layer. Also returns the digest of its uncompressed form."""
        data = tar(tree, self.release.time)
        return self.add("layer.v1.tar+gzip", gz(data, self.release.compression)), digest(data)


def write(release: Release, programs: dict[System, bytes], handout: Tree, licenses: Tree, out: Path) -> None:
    """Writes the archive, with an image for each of these programs for Linux."""
    config = dockerfile.configuration({"VERSION": release.version, "REVISION": release.revision})
    layout = Layout(release)
    common = base_files(config) | below(PROGRAMS_FOLDER, handout) | below("usr/share/doc/meetpoint", licenses)
    shared, shared_content = layout.add_layer(common)
    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(release.time))
    # A tag can't contain the plus sign of a version's build metadata.
    tag = release.version.replace("+", "_")
    manifests, classic = {}, []
    for system, program in programs.items():
        own, own_content = layout.add_layer({"usr/local/bin/meetpoint": Entry(program, 0o755)})
        layers, contents = [shared, own], [shared_content, own_content]
        platform = {"os": "linux", "architecture": system.architecture}
        description = {**platform, "created": created, "config": config, "rootfs": {"type": "layers", "diff_ids": contents}}
        stored = layout.add("config.v1+json", encode(description))
        name = f"{tag}-{system.architecture}"
        manifests[name] = layout.add_document("manifest.v1+json", {"config": stored, "layers": layers}) | {"platform": platform}
        tags = [f"meetpoint:{name}", *(["meetpoint:latest"] if system.architecture == "amd64" else [])]
        classic.append({"Config": blob_path(stored), "RepoTags": tags, "Layers": [blob_path(each) for each in layers]})
    combined = layout.add_document("index.v1+json", {"manifests": list(manifests.values())})
    tagged = {tag: combined, "latest": combined, **manifests}
    index = {"schemaVersion": 2, "mediaType": MEDIA_TYPE + "index.v1+json", "manifests": [named(*each) for each in tagged.items()]}
    top = {"oci-layout": {"imageLayoutVersion": "1.0.0"}, "index.json": index, "manifest.json": classic}
    files = layout.files | {name: Entry(encode(content)) for name, content in top.items()}
    (out / f"meetpoint-{release.version}-image.tar").write_bytes(tar(files, release.time))


def base_files(config: dict[str, Any]) -> Tree:
    """What the Dockerfile's first stage collects, less what only glibc needs."""
    user, group = config["User"].split(":")
    home = config["WorkingDir"]
    return {
        "etc/passwd": Entry(f"meetpoint:x:{user}:{group}::{home}:/nonexistent\n".encode()),
        "etc/group": Entry(f"meetpoint:x:{group}:\n".encode()),
        "etc/ssl/certs/ca-certificates.crt": Entry(tools.certificate_authorities()),
        home.lstrip("/"): Entry(None, 0o775, int(user)),
    }


def named(tag: str, descriptor: Descriptor) -> Descriptor:
    """The descriptor with a tag for OCI tools, and with the normalised name that containerd wants."""
    names = {"org.opencontainers.image.ref.name": tag, "io.containerd.image.name": f"docker.io/library/meetpoint:{tag}"}
    return descriptor | {"annotations": names}


def blob_path(descriptor: Descriptor) -> str:
    """Where a blob is in the archive."""
    return f"blobs/{descriptor['digest'].replace(':', '/')}"


def digest(data: bytes) -> str:
    """The digest in OCI's notation."""
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def encode(value: object) -> bytes:
    """JSON with sorted keys."""
    return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()
