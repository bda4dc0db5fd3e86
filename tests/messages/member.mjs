// The JavaScript member, which README.md describes. It runs in Node.js and in pages.

const MESSAGE_BYTES = 600;
const INTERVAL_MS = 2000;

const pause = () => new Promise((resolve) => setTimeout(resolve, INTERVAL_MS));

/**
 * @param {import('meetpoint').Node} node
 * @param {number} roomSize
 * @param {(line: string) => void} print
 */
export async function runMember(node, roomSize, print) {
  const room = await node.room('lobby');
  const channel = room.channel('numbers');

  async function broadcast() {
    while (room.members.length + 1 < roomSize) await pause();

    for (let number = 1; ; number++) {
      const members = room.members.map(({ name }) => name);
      await channel.broadcast(`${node.name} ${number}`.padEnd(MESSAGE_BYTES));
      print(`sent ${number} ${members.join(' ')}`);
      await pause();
    }
  }

  async function printMessages() {
    for await (const { from, data } of channel) print(`received ${from.name} ${data.trimEnd()}`);
  }

  async function printReports() {
    for await (const { member, count, reason } of channel.missed()) {
      print(`missed ${member.name} ${count} ${reason}`);
    }
  }

  await Promise.all([broadcast(), printMessages(), printReports()]);
}
