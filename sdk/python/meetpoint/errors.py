"""The exceptions of this package. The text of each exception says what is wrong and what to do."""

from __future__ import annotations

import builtins
import errno

from .close_reason import CloseReason


class Error(Exception):
    """Any error of Meetpoint.

    `code` is the stable code of the server or the peer, as in `peer_offline`, if it gave one.
    """

    detail: str | None = None
    """The server's details, such as a moderator's reason for `removed_from_room` or `room_closed`."""
    is_transient: bool = False
    """Whether trying again later, on a new connection if necessary, may succeed."""
    close_reason: CloseReason | None = None
    """Why the connection closed, if that caused the error."""
    peer_close: tuple[int, str] | None = None
    """The peer's code and message, if `close_reason` is `CLOSED_BY_PEER`."""

    def __init__(self, text: str, code: str | None = None) -> None:
        super().__init__(text)
        self.code = code


class ArgumentError(Error, ValueError):
    """An argument is wrong. The same call fails again."""


class StartError(Error):
    """The node did not start. Nothing is left behind."""


class NoServer(StartError):
    """No server let the node join in time, or no pass came. Try again later."""


class Rejected(StartError):
    """The cluster does not take this node."""


class ConnectError(Error):
    """There is no connection to the peer. Nothing is left behind."""


class Refused(ConnectError):
    """The server could not introduce the two nodes, no path was found, or a room was refused."""


class HandshakeError(ConnectError):
    """There is a path, but the handshake failed. Try again later."""


class ProtocolNotAccepted(HandshakeError):
    """The peer does not accept this protocol."""


class NodeEnded(ConnectError):
    """The node has shut down, or the listener or room is closed.

    If the server has rejected the node, `code` and the message contain the reason.
    """

    # Whether the node has shut down although the program did not request it.
    _is_unexpected: bool = False


class ConnectionError(Error, builtins.ConnectionError):
    """The connection has ended. Connect again."""


class StreamError(Error):
    """The stream has ended irregularly: one side gave it up, or it was used after its end."""


class ConnectionRefused(Refused, ConnectionRefusedError):
    """The dialed peer is offline, is not listening for the service, or rejected the stream."""

    errno = errno.ECONNREFUSED


class AccessDenied(Refused, PermissionError):
    """The access rules do not allow this node to dial the service."""

    errno = errno.EACCES


class Unreachable(Refused, OSError):
    """No path to the dialed peer was found."""

    errno = errno.EHOSTUNREACH


class TimedOut(ConnectError, builtins.TimeoutError):
    """Dialing or connecting timed out. The message reports what the call was waiting for."""

    errno = errno.ETIMEDOUT


class NotConnected(NodeEnded, OSError):
    """A stream cannot be dialed or accepted, because the node or the listener has shut down."""

    errno = errno.ENOTCONN


class ServiceInUse(Error, OSError):
    """This node already has a listener for the service."""

    errno = errno.EADDRINUSE


class BrokenPipe(ConnectionError, BrokenPipeError):
    """The peer closed the stream and no longer reads from it."""

    errno = errno.EPIPE


class ConnectionReset(ConnectionError, ConnectionResetError):
    """The peer aborted the stream, or the peer's node closed it."""

    errno = errno.ECONNRESET


class ConnectionAborted(ConnectionError, ConnectionAbortedError):
    """This node closed the stream, for example because it lost all paths to the peer."""

    errno = errno.ECONNABORTED


class SendError(Error):
    """The member was lost before it acknowledged a message. Its program may have taken it."""


class NotSent(SendError):
    """The message was never sent: sending it again can't deliver it twice."""


class MessageRefused(SendError):
    """The member did not take the message."""


class RequestError(Error):
    """A request has no answer. It may have had an effect."""


class Late(RequestError, builtins.TimeoutError):
    """No answer came in time."""

    is_transient = True


class Failed(RequestError):
    """The other program could not do it. A handler raises this to say so, and the text is for whoever has asked."""


class CallError(Error):
    """No member offers the service, or all have too much to do. The call was not handled."""

    is_transient = True


class LeaseError(Error):
    """This node does not hold the lease: another one does, or the server refuses it."""


class QuorumError(Error):
    """The quorum rule was not changed, or not all members have confirmed the change yet. The text says which."""


class RestartError(Error):
    """A rolling restart has stopped. The members that were not asked to restart keep running."""


class SessionError(Error):
    """No member has answered for the session, or there is no room for it. What was to be stored may be."""


class TransactionError(Error):
    """A participant could not do its part, or did not answer in time. Nothing was done."""


class OutcomeUnknown(TransactionError):
    """No server says whether the transaction is committed. The participants find out, and all do the same."""


class LogError(Error):
    """A call on a log has failed. Nothing was changed, unless it is a `ChangeUnknown`."""


class Conflict(LogError):
    """The entry would not have got the expected number."""

    next: int
    """The number that the next entry gets."""


class LogFull(LogError):
    """A limit of the log, of its cluster or of the server's disk is reached."""


class LogUnavailable(LogError):
    """No server has taken the request within 30 seconds. Try again later."""

    is_transient = True


class ChangeUnknown(LogError):
    """The change was sent, and no answer came. It may have been made: repeat an append with the same `id`."""


class EntriesMissed(LogError):
    """Retention has removed the entries `first` to `last` before the reader got to them. It can go on with the next one."""

    first: int
    last: int
