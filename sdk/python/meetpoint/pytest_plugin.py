"""The pytest fixtures. Only pytest imports this module, through the package's entry point."""

from collections.abc import Iterator

import pytest

from .testing import TestServer


@pytest.fixture
def meetpoint_server() -> Iterator[TestServer]:
    """A Meetpoint server for one test. Its nodes connect to each other directly."""
    with TestServer() as server:
        yield server


@pytest.fixture
def meetpoint_relay_server() -> Iterator[TestServer]:
    """A Meetpoint server for one test. Its nodes send all traffic through the relay."""
    with TestServer(relay_only=True) as server:
        yield server
