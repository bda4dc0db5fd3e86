"""The reasons why a connection or a stream can close."""

from __future__ import annotations

from enum import Enum

from . import _native


class CloseReason(Enum):
    """Why a connection or a stream closed. Future versions may add members."""

    CLOSED = "closed"
    """This application closed it."""
    NODE_ENDED = "node_ended"
    """This node shut down."""
    CLOSED_BY_PEER = "closed_by_peer"
    """The peer's application closed it. `peer_close` contains its code and message."""
    PEER_LEFT = "peer_left"
    """The peer's node shut down."""
    PEER_RESTARTED = "peer_restarted"
    """A new process has taken the peer's place."""
    PEER_REMOVED = "peer_removed"
    """The peer was removed from the cluster."""
    PEER_BUSY = "peer_busy"
    """The peer has no capacity for another connection."""
    NOT_ACCEPTED = "not_accepted"
    """The peer's application did not accept the connection."""
    PATH_LOST = "path_lost"
    """All network paths to the peer were lost."""
    TIMED_OUT = "timed_out"
    """One side stopped responding, or lingering timed out."""
    ACCESS_REVOKED = "access_revoked"
    """The access rules no longer allow the connection."""
    REMOVED = "removed"
    """This node was removed from the cluster."""
    PROTOCOL_VIOLATION = "protocol_violation"
    """One side violated the protocol."""
    RESET = "reset"
    """The peer has no record of the connection, usually because it gave up during an outage."""
    OVER_BUDGET = "over_budget"
    """Unread data used up the receive budget of one side."""
    PEER_PASS_EXPIRED = "peer_pass_expired"
    """This node verifies its peers, and the peer's pass has expired."""
    ACCESS_EXPIRED = "access_expired"
    """The pass of either node has expired, or a node under access rules was offline too long."""

    @property
    def is_transient(self) -> bool:
        """Whether connecting again later may succeed."""
        return _native.is_transient_reason(self.value)
