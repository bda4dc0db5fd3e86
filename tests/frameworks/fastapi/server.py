"""Serves a FastAPI application as the node `api`. Set MEETPOINT_URL and MEETPOINT_TOKEN."""

import asyncio
import os

import uvicorn
from fastapi import FastAPI, Request, Response
from meetpoint import Node
from meetpoint.uvicorn import Server

app = FastAPI()


@app.post("/echo")
async def echo(request: Request) -> Response:
    return Response(await request.body(), headers={"Caller": request.state.peer.id})


async def main() -> None:
    url = os.environ["MEETPOINT_URL"]
    token = os.environ["MEETPOINT_TOKEN"]

    async with Node(url, name="api", join_token=token, listen="http") as node:
        # The `listen` setting queues requests until uvicorn has started.
        print("ready", flush=True)
        await Server(node, "http", uvicorn.Config(app, log_level="warning")).serve()


asyncio.run(main())
