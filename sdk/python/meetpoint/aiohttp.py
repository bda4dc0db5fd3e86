"""Sends aiohttp requests to peers. Requires the `aiohttp` package."""

from __future__ import annotations

from typing import Any

import aiohttp
from aiohttp.client_proto import ResponseHandler

from .errors import TimedOut
from .node import Node

__all__ = ["Connector"]


class Connector(aiohttp.BaseConnector):
    """Dials `service` on the peer whose name or ID is the host of an `http://` or `ws://` URL.

    `options` are passed to `aiohttp.BaseConnector`.
    """

    def __init__(self, node: Node, service: str, **options: Any) -> None:
        super().__init__(**options)
        self._node = node
        self._service = service

    async def _create_connection(
        self, req: aiohttp.ClientRequest, traces: object, timeout: aiohttp.ClientTimeout
    ) -> ResponseHandler:
        if req.is_ssl():
            raise aiohttp.InvalidURL(req.url, "use http:// or ws://; streams are already encrypted")

        try:
            _, protocol = await self._node.create_connection(
                self._factory, req.url.host or "", self._service, timeout=timeout.sock_connect
            )
        except TimedOut as error:
            raise aiohttp.ConnectionTimeoutError(str(error)) from error
        except OSError as error:
            cause = OSError(error.errno, str(error))
            raise aiohttp.ClientConnectorError(req.connection_key, cause) from error

        return protocol
