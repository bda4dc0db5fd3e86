"""Code for the settings and the start that nodes and members share."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from typing import NoReturn, Union

from .errors import StartError

Texts = Union[str, Iterable[str]]


class NotStarted:
    """Stands for the native objects of a node or a member until it has started."""

    def __init__(self, what: str) -> None:
        self._what = what

    def __getattr__(self, attribute: str) -> NoReturn:
        raise StartError(f"the {self._what} has not been started; call `await {self._what}.start()`, or use `async with`")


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
