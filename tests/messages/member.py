"""The Python member, which README.md describes."""

from __future__ import annotations

import asyncio
import itertools
import os

from meetpoint import Channel, Node, Refused, Room

MESSAGE_BYTES = 600
INTERVAL_SECONDS = 2


def log(*words: object) -> None:
    print(*words, flush=True)


async def broadcast(name: str, room: Room, channel: Channel) -> None:
    while len(room.members) + 1 < int(os.environ["ROOM_SIZE"]):
        await room.next_joined()

    for number in itertools.count(1):
        members = [member.name for member in room.members]
        try:
            await channel.broadcast(f"{name} {number}".ljust(MESSAGE_BYTES))
            log("sent", number, *members)
        except Refused as error:
            assert error.code == "removed_from_room", error
            log("rejected")

        await asyncio.sleep(INTERVAL_SECONDS)


async def print_messages(channel: Channel) -> None:
    try:
        async for message in channel:
            log("received", message.sender.name, message.data.rstrip())
    except Refused as error:
        assert error.code == "removed_from_room", error
        log("removed")


async def print_reports(channel: Channel) -> None:
    async for missed in channel.missed():
        log("missed", missed.member.name, missed.count, missed.reason)


async def main() -> None:
    name = os.environ["MEMBER_NAME"]
    node = await Node(os.environ["MEETPOINT_URL"], name=name, join_token=os.environ["MEETPOINT_TOKEN"]).start()
    room = await node.room("lobby")
    channel = room.channel("numbers")

    await asyncio.gather(broadcast(name, room, channel), print_messages(channel), print_reports(channel))


if __name__ == "__main__":
    asyncio.run(main())
