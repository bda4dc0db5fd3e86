"""Code for the settings and the start that nodes and members share."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from typing import NoReturn, Union

from . import _native
from .errors import StartError

Texts = Union[str, Iterable[str]]


class NotStarted:
    """Stands for the native objects of a node or a member until it has started."""

    def __init__(self, what: str) -> None:
        self._what = what

    def __getattr__(self, attribute: str) -> NoReturn:
        raise StartError(f"the {self._what} has not been started; call `await {self._what}.start()`, or use `async with`")


def require_full_build(feature: str) -> None:
    """Raises StartError in the client-only build, which does not contain the server."""
    if not hasattr(_native, feature):
        raise StartError(
            f"{feature} is not included in meetpoint-client; run `pip uninstall meetpoint-client "
            "meetpoint`, and then install the full package with `pip install ./sdk/python` in a "
            "clone of the repository, or from the `meetpoint` wheel of a release"
        )


def pairs(settings: Mapping[str, object]) -> Iterable[tuple[str, str]]:
    """The settings as names and texts; one with several values comes several times."""
    for name, value in settings.items():
        if isinstance(value, Mapping):
            values: Iterable[object] = [f"{key}={text}" for key, text in value.items()]
        elif isinstance(value, bool):
            values = [str(value).lower()]
        elif isinstance(value, Iterable) and not isinstance(value, str):
            values = value
        else:
            values = [] if value is None else [value]
        for each in values:
            yield name, os.fspath(each) if isinstance(each, os.PathLike) else str(each)
