// Tests of connections, with their streams, datagrams, paths and close reasons.

import {
  aborts, check, checkPattern, collect, connectionPair, encode, equal, fails, pattern, readAll,
  readText, send, writeForever,
} from "./support.js";

export default {
  async "a connection carries concurrent streams"({ alice, bob }) {
    const [near, far] = await connectionPair(alice, bob);
    await aborts((options) => far.acceptBi(options));

    const echo = async () => {
      const { readable, writable } = await far.acceptBi();
      await readable.pipeTo(writable);
    };
    const request = async (text) => {
      const { readable, writable } = await near.openBi();
      await send(writable, text);
      equal(await readText(readable), text);
    };
    await Promise.all([..."abcdefghij"].flatMap((text) => [echo(), request(text)]));
    near.close();
  },

  async "cancel and abort affect only one direction of one stream"({ alice, bob }) {
    const [near, far] = await connectionPair(alice, bob);
    const opened = await near.openBi();
    const writing = fails(writeForever(opened.writable.getWriter()), { kind: "stream" });
    const accepted = await far.acceptBi();
    await accepted.readable.cancel();
    await writing;

    await send(accepted.writable, "too much");
    equal(await readText(opened.readable), "too much");

    const writer = (await near.openUni()).getWriter();
    await writer.write(encode("partial"));
    const readable = await far.acceptUni();
    await writer.abort();
    await fails(readAll(readable), { kind: "stream" });

    equal(near.closeReason, null);
    near.close();
  },

  async "streams can be accepted after a graceful close"({ alice, bob }) {
    const [near, far] = await connectionPair(alice, bob);
    for (const text of ["first", "second"]) {
      const writer = (await near.openUni()).getWriter();
      writer.write(encode(text));
      writer.close();
    }
    await near.closeGracefully();
    await far.closed;

    equal(await readText(await far.acceptUni()), "first");
    equal(await readText(await far.acceptUni()), "second");
    await fails(far.acceptUni(), { kind: "connection", closeReason: "closed_by_peer" });
  },

  async "datagrams can be empty or of the maximum size"({ alice, bob }) {
    const [near, far] = await connectionPair(alice, bob);
    await aborts((options) => far.readDatagram(options));
    await fails(() => near.sendDatagram(new Uint8Array(100_000)), { kind: "argument" });

    for (const [from, to, length] of [[near, far, near.maxDatagramSize], [far, near, 0]]) {
      // Datagrams may be lost.
      const timer = setInterval(() => from.sendDatagram(pattern(length)), 20);
      checkPattern(await to.readDatagram().finally(() => clearInterval(timer)), length);
    }
    near.close();
  },

  async "the peer receives the close code and message"({ alice, bob }) {
    const [near, far] = await connectionPair(alice, bob);
    const reading = fails(far.readDatagram(), { closeReason: "closed_by_peer", transient: false });
    await fails(() => near.close(-1), { kind: "argument" });
    near.close(7, "game over");

    equal(near.closeReason, "closed");
    equal((await reading).peerClose, { code: 7, message: "game over" });
    equal((await far.closed).peerClose, { code: 7, message: "game over" });
    await fails(far.openBi(), { closeReason: "closed_by_peer" });
    await fails(() => far.sendDatagram(encode("late")), { closeReason: "closed_by_peer" });
  },

  async "the path is reported until the peer leaves"({ meetpoint, join, bob }) {
    // A server on loopback only relays for WebAssembly nodes.
    const relayOnly = (await meetpoint.load()) === "wasm";
    const kind = relayOnly ? "relayed" : "direct";
    const node = await join({ relayOnly });
    const [near, far] = await connectionPair(node, bob);
    const paths = collect(near.paths());
    equal([near.path.kind, near.path.direct], [kind, !relayOnly]);
    check(Number.isFinite(near.path.rtt) && near.stats.rtt > 0, "there is a round-trip time");

    await node.leave();
    equal((await paths)[0].kind, kind);
    equal((await near.closed).reason, "node_ended");

    const { reason, transient } = await far.closed;
    equal([reason, transient], ["peer_left", true]);
  },

  async "a protocol can be requested repeatedly, and its loops share the work"({ alice, bob }) {
    const loops = [1, 2].map(() => bob.protocol("shared/1")[Symbol.asyncIterator]().next());
    for (const code of [1, 2]) {
      const near = await alice.protocol("shared/1").connect(bob);
      const { value: far } = await loops.shift();
      near.close(code);
      equal((await far.closed).peerClose.code, code);
    }

    bob.protocol("shared/1").close();
    await fails(alice.protocol("shared/1").connect(bob), { kind: "protocol_not_accepted" });

    const [far] = await Promise.all([bob.protocol("shared/1").accept(), alice.protocol("shared/1").connect(bob)]);
    far.close();
  },

  async "a protocol has its own connections until it is closed"({ alice, bob }) {
    const client = alice.protocol("game/1");
    const server = bob.protocol("game/1");
    const [near, far] = await Promise.all([client.connect(bob), server.accept()]);

    const later = collect(server);
    server.close();
    equal(await later, []);
    await fails(client.connect(bob), { kind: "protocol_not_accepted" });

    await send(await near.openUni(), "still open");
    equal(await readText(await far.acceptUni()), "still open");
    near.close();
    client.close();
  },
};
