"""The state of a node."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class NodeState:
    """A snapshot of how a node is connected, from `Node.state` or `Node.states`.

    While the node is disconnected from the server, the other fields keep their last known values.
    """

    server: str
    """The connection to the server: `connected`, `disconnected`, or `ended` after a shutdown."""
    reason: str | None
    """Why the node is disconnected or has shut down, or None while it is connected."""
    network: str
    """Whether the cluster is currently operating as `PRIVATE` or `PUBLIC`."""
    reachability: str | None
    """`private_only`, `hole_punching`, `relay_only` or `public`, or None until it is known."""
    public_address: str | None
    """The node's public IP address and port, if it is known."""
    nat: Mapping[str, Any] | None
    """The behavior of the node's NAT, or None if it has not been measured on this network."""
    is_upgraded: bool
    """Whether peers on the internet can connect to the node."""


def node_state(fields: str) -> NodeState:
    """Parses a state from the native module's JSON."""
    return NodeState(**json.loads(fields))
