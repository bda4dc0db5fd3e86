// Tests of `dial`, `listen` and their Web Streams.

import {
  aborts, check, checkPattern, collect, encode, equal, fails, pattern, readAll, readText, send,
  streamPair, writeForever,
} from "./support.js";

/** More than a peer accepts on a new stream without reading. */
const BLOCKING_BYTES = 32_000_000;

export default {
  async "a stream echoes data and closes by itself"({ alice, bob }) {
    const [near, far] = await streamPair(alice, bob);
    equal([near.peer.id, far.peer.name, near.closeReason], [bob.id, alice.name, null]);

    const [echo] = await Promise.all([
      readAll(near.readable),
      send(near.writable, pattern(600_000)),
      far.readable.pipeTo(far.writable),
    ]);
    checkPattern(echo, 600_000);

    await Promise.all([near.closed, far.closed]);
    check(near.stats.sentBytes > 600_000, "the statistics remain available");
  },

  async "the listener can speak first and read after its EOF"({ alice, bob }) {
    const [near, far] = await streamPair(alice, bob);
    await send(far.writable, "question");
    equal(await readText(near.readable), "question");

    await send(near.writable, "response");
    equal(await readText(far.readable), "response");
  },

  async "all kinds of binary data can be written"({ alice, bob }) {
    const [near, far] = await streamPair(alice, bob);
    const { buffer } = encode("abcd");
    const writer = near.writable.getWriter();
    for (const chunk of [buffer, new Uint8Array(), new DataView(buffer, 1, 2)]) writer.write(chunk);
    writer.close();

    const chunks = await collect(far.readable);
    check(chunks.every((chunk) => chunk.constructor === Uint8Array), "chunks are plain arrays");
    equal(await new Blob(chunks).text(), "abcdbc");
    await far.close();
  },

  async "both sides can close with unread data"({ alice, bob }) {
    const streams = await streamPair(alice, bob);
    const writes = streams.map(({ writable }) => writable.getWriter().write(new Uint8Array(3_000_000)));

    await Promise.all([Promise.any(writes), ...streams.map((stream) => stream.close())]);
  },

  async "writing a string aborts the stream"({ alice, bob }) {
    const [near, far] = await streamPair(alice, bob);
    await fails(near.writable.getWriter().write("text"), { kind: "argument", message: /TextEncoder/ });
    await fails(readAll(far.readable), { kind: "connection" });
  },

  async "a writer waits until the peer reads"({ alice, bob }) {
    const [near, far] = await streamPair(alice, bob);
    const writer = near.writable.getWriter();
    let written = 0;
    const writing = fails(writeForever(writer, (length) => (written += length)));

    // The writer is blocked if it makes no progress while another stream carries data.
    for (let before; before !== written; ) {
      before = written;
      const [sender, receiver] = await streamPair(alice, bob);
      await Promise.all([send(sender.writable, pattern(100_000)), readAll(receiver.readable)]);
      await receiver.close();
      check(written < BLOCKING_BYTES, `${written} unread bytes were accepted`);
    }

    const reader = far.readable.getReader();
    for (const blockedAt = written; written === blockedAt; ) await reader.read();

    far.abort();
    equal((await writing).closeReason, "closed_by_peer");
  },

  async "aborting the writable interrupts a blocked write"({ alice, bob }) {
    const [near, far] = await streamPair(alice, bob);
    const writer = near.writable.getWriter();
    const writing = fails(writer.write(new Uint8Array(BLOCKING_BYTES)), { message: "enough" });
    const reader = far.readable.getReader();
    await reader.read();
    reader.releaseLock();

    await writer.abort(new Error("enough"));
    await writing;
    await fails(readAll(far.readable), { closeReason: "closed_by_peer", message: /aborted/ });
  },

  async "abort fails both directions on both sides"({ alice, bob }) {
    const [near, far] = await streamPair(alice, bob);
    const reading = fails(readAll(near.readable), { closeReason: "closed" });
    near.abort();
    near.abort();

    await reading;
    await fails(send(near.writable, "late"), { closeReason: "closed" });
    await fails(readAll(far.readable), { closeReason: "closed_by_peer" });
    await fails(far.writable.getWriter().closed, { closeReason: "closed_by_peer" });
  },

  async "canceling the readable leaves the writable open"({ alice, bob }) {
    const [near, far] = await streamPair(alice, bob);
    await near.readable.cancel();
    await send(near.writable, "still here");

    equal(await readText(far.readable), "still here");
    await fails(writeForever(far.writable.getWriter()), { closeReason: "closed_by_peer" });
  },

  async "close delivers queued writes, which can be read afterward"({ alice, bob }) {
    const [near, far] = await streamPair(alice, bob);
    const writer = near.writable.getWriter();
    for (let count = 0; count < 20; count++) writer.write(pattern(251));
    await near.close();

    equal((await far.closed).reason, "closed_by_peer");
    checkPattern(await readAll(far.readable), 20 * 251);
    await far.writable.close();
    await fails(writer.write(encode("late")), { name: "MeetpointError" });
  },

  async "leave delivers queued writes"({ join, bob }) {
    const node = await join();
    const [near, far] = await streamPair(node, bob);
    const writer = near.writable.getWriter();
    for (let count = 0; count < 10; count++) writer.write(pattern(25_100));

    const [received] = await Promise.all([readAll(far.readable), node.leave()]);
    checkPattern(received, 251_000);
    equal(node.undelivered, []);
  },

  async "leave stops waiting for a peer that does not read"({ join, bob }) {
    const node = await join({ linger: 200 });
    const [near, far] = await streamPair(node, bob);
    const writing = fails(send(near.writable, new Uint8Array(BLOCKING_BYTES)), { kind: "connection" });

    await node.leave();
    await writing;
    equal(node.undelivered.length, 1);
    far.abort();
  },

  async "an aborted accept loses no stream"({ alice, bob }) {
    const listener = bob.listen("patient");
    await aborts((options) => listener.accept(options));

    const dialed = await alice.dial(bob, "patient");
    const accepted = await listener.accept();
    equal(accepted.peer.id, alice.id);

    listener.close();
    await Promise.all([dialed.close(), accepted.close()]);
  },

  async "closing a listener ends its iteration and releases its name"({ bob }) {
    const listener = bob.listen("once");
    await fails(() => bob.listen("once"), { kind: "argument" });

    const streams = collect(listener);
    listener.close();
    bob.listen("once").close();
    equal([await streams, await listener.accept()], [[], null]);
  },

  async "dial reports why it failed"({ meetpoint, alice, bob }) {
    const error = await fails(alice.dial("nobody", "chat"), { kind: "refused", code: /peer/ });
    check(error instanceof meetpoint.MeetpointError, "the error has the exported type");

    await fails(alice.dial(bob, "missing"), { kind: "protocol_not_accepted" });
    await fails(alice.dial("nobody", "chat", { wait: true, timeout: 20 }), { kind: "timeout", transient: true });
    await aborts(({ signal }) => alice.dial("nobody", "chat", { wait: true, signal }));

    for (const invalid of [[bob, ""], [bob], [7, "chat"], [bob, "\ud800"], [bob, "chat", { timeout: NaN }]]) {
      await fails(alice.dial(...invalid), { kind: "argument" });
    }
  },

  async "dial can wait for a peer that listens from startup"({ join, alice }) {
    const name = `${alice.name}-late`;
    const [dialed, late] = await Promise.all([
      alice.dial(name, "early", { wait: true }),
      join({ name, listen: "early", capability: ["print"] }),
    ]);
    equal(dialed.peer.capabilities, ["print"]);

    await send(dialed.writable, "hello");
    equal(await readText((await late.listen("early").accept()).readable), "hello");
  },
};
