"""Sends data between two nodes. Arguments: server URL, join token, path of the shared library."""

import sys
from ctypes import CDLL, byref, c_char_p, c_size_t, c_void_p, create_string_buffer

server, token, path = sys.argv[1:]
library = CDLL(path)
library.meetpoint_error_text.restype = c_char_p


def call(function: str, *arguments: object) -> None:
    status = library[f"meetpoint_{function}"](*arguments)
    assert status == 0, library.meetpoint_error_text()


def create(function: str, *arguments: object) -> c_void_p:
    handle = c_void_p()
    call(function, *arguments, byref(handle))
    return handle


def start(name: str) -> c_void_p:
    settings = ["server", server, "join_token", token, "name", name, "port_mapping", "false"]
    return create("node_start", (c_char_p * (len(settings) + 1))(*map(str.encode, settings)))


alice = start("c-alice")
bob = start("c-bob")
listener = create("node_listen", bob, b"greet")
call("stream_write", create("node_dial", alice, b"c-bob", b"greet"), b"!", c_size_t(1))

received = create_string_buffer(1)
call("stream_read", create("listener_accept", listener), received, c_size_t(1), byref(c_size_t()))
assert received.raw == b"!"
