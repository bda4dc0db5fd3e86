// @ts-check
// A Web Worker that joins as a node, and exchanges one line with the echo service of `speed`.

addEventListener('message', async ({ data: { url, options } }) => {
  try {
    // Import maps do not apply to workers.
    /** @type {typeof import('meetpoint')} */
    const { join } = await import(url);
    const node = await join({ name: 'worker', ...options });
    const stream = await node.dial('speed', 'speed');
    const path = stream.path.kind;

    await new Blob(['e', 'hello']).stream().pipeTo(stream.writable);
    const echo = await new Response(stream.readable).text();

    await node.leave();
    postMessage({ echo, path });
  } catch (error) {
    postMessage(String(error));
  }
});
