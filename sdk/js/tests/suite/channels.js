// Tests of messages in rooms.

import { aborts, check, checkPattern, collect, equal, fails, pattern, until } from "./support.js";

const MAX_MESSAGE_BYTES = 1024 * 1024;

/** Makes the nodes enter a new room, and waits until they see each other. */
async function enter(...nodes) {
  const name = `channels-${Math.random()}`;
  const rooms = await Promise.all(nodes.map((node) => node.room(name)));
  await until(() => rooms.every((room) => room.members.length === nodes.length - 1));

  return { rooms, chats: rooms.map((room) => room.channel("chat")) };
}

const nextData = async (channel) => (await channel.receive()).data;

export default {
  async "channels carry text and bytes unchanged"({ alice, bob }) {
    const { rooms, chats: [near, far] } = await enter(alice, bob);

    for (const data of ["", "\ufeffone\ntwo\0 🦀"]) {
      await near.broadcast(data);
      equal(await far.receive(), { from: rooms[1].members[0], data });
    }

    for (const length of [0, MAX_MESSAGE_BYTES]) {
      await near.send(bob.name, pattern(length).buffer);
      checkPattern(new Uint8Array((await nextData(far)).buffer), length);
    }

    await near.send(bob, new Float32Array([1, 2.5, 3]).subarray(1));
    equal([...new Float32Array((await nextData(far)).buffer)], [2.5, 3]);
  },

  async "channels keep the order and the data of calls that are not awaited"({ join, alice, bob }) {
    const { chats: [near, far, third] } = await enter(alice, bob, await join());

    const reused = new Uint8Array(1);
    for (let number = 0; number < 200; number++) {
      reused[0] = number;
      if (number % 2 === 0) near.broadcast(reused);
      else near.send(bob, reused);
    }
    equal(await near.flush(), []);

    for (let number = 0; number < 200; number++) {
      equal([...(await nextData(far))], [number]);
      if (number % 2 === 0) equal([...(await nextData(third))], [number]);
    }
  },

  async "channels can be unreliable"({ alice, bob }) {
    const { rooms: [room], chats: [near, far] } = await enter(alice, bob);
    const moves = room.channel("chat", { reliable: false });
    check(room.channel("chat") === near, "the same arguments return the same object");
    await fails(moves.broadcast(pattern(1025)), { kind: "argument", message: /1025.*1024/ });

    const timer = setInterval(() => moves.broadcast(pattern(1024)), 20);
    checkPattern(await nextData(far).finally(() => clearInterval(timer)), 1024);
  },

  async "channels reject invalid arguments"({ alice, bob }) {
    const { rooms: [room], chats: [chat] } = await enter(alice);

    for (const data of [{ x: 1 }, [1], 7, null]) {
      await fails(chat.broadcast(data), { kind: "argument", message: /JSON\.stringify/ });
    }
    await fails(chat.broadcast(new Blob([])), { kind: "argument", message: /arrayBuffer/ });
    await fails(chat.broadcast(new Uint8Array(MAX_MESSAGE_BYTES + 1)), { kind: "argument" });

    await fails(chat.send("hello"), { kind: "argument", message: /use broadcast/ });
    await fails(chat.send(undefined, "secret"), { kind: "argument", message: /member/ });
    await fails(chat.send(bob, "hello"), { kind: "refused", code: "peer_offline" });

    await fails(() => room.channel(""), { kind: "argument", message: /channel name/ });
    await fails(() => room.channel("chat", { reliable: "no" }), { kind: "argument", message: /reliable/ });
  },

  async "channels allow one loop at a time, and lose nothing between loops"({ alice, bob }) {
    const { rooms, chats: [near, far] } = await enter(alice, bob);
    await aborts((options) => far.receive(options));
    await aborts((options) => collect(far.messages(options)));
    await aborts((options) => collect(far.missed(options)));

    // React's strict mode aborts a loop and starts the next one in the same task.
    const controller = new AbortController();
    const first = collect(far.messages({ signal: controller.signal }));
    controller.abort();
    const second = far.messages();
    await fails(first, { name: "AbortError" });

    for (const channel of [far, rooms[1].channel("chat", { reliable: false })]) {
      await fails(collect(channel), { kind: "argument", message: /another loop/ });
    }

    await fails(near.broadcast("never", { signal: controller.signal }), { name: "AbortError" });
    await Promise.all([near.broadcast("one"), near.broadcast("two")]);
    for (const [loop, expected] of [[second, "one"], [far, "two"]]) {
      const iterator = loop[Symbol.asyncIterator]();
      equal((await iterator.next()).value.data, expected);
      await iterator.return();
    }
  },

  async "channels report missed messages"({ alice, bob }) {
    const { rooms, chats: [near, far] } = await enter(alice, bob);
    await near.broadcast("connected");
    await far.receive();

    const unopened = rooms[0].channel("unopened");
    await Promise.all([unopened.broadcast("one"), unopened.send(bob, "two")]);
    await aborts((options) => unopened.flush(options));
    rooms[1].leave();
    equal((await unopened.flush()).map(({ id }) => id), [bob.id]);

    rooms[0].leave();
    const [{ member, count, reason, message }, ...rest] = await collect(unopened.missed());
    equal([member.id, count, reason, rest], [bob.id, 2, "member_left", []]);
    check(message.includes(bob.name), message);
  },

  async "channels report a departure as a gap"({ alice, bob }) {
    const { rooms, chats: [, far] } = await enter(alice, bob);
    const [member] = rooms[1].members;
    equal([member.order, rooms[1].complete], [rooms[0].order, true]);
    check(member.order !== rooms[1].order, "each member has its own position");

    rooms[0].leave();
    for await (const { type, returned, mayReturn } of rooms[1]) {
      equal([returned, mayReturn], [false, false]);
      if (type === "left") break;
    }

    const gaps = far.gaps();
    equal((await gaps.next()).value, member);
    await gaps.return();
  },

  async "channels deliver their last messages when leaving, and then end"({ join, bob }) {
    const node = await join();
    const { rooms, chats: [near, far] } = await enter(node, bob);
    const loops = [near, near.missed()].map(collect);

    near.broadcast("goodbye");
    await node.leave();
    equal(await Promise.all(loops), [[], []]);

    rooms[1].leave();
    await fails(far.broadcast("late"), { kind: "node_ended" });
    await fails(() => rooms[1].channel("chat"), { kind: "node_ended" });
    equal((await collect(far)).map(({ data }) => data), ["goodbye"]);
    equal(await far.receive(), null);
  },
};
