// Operates the page of sdk/js/example. tests/e2e/pages/example.rs evaluates this script in it.

const CONTENT = Uint8Array.from({ length: 300_000 }, (_, index) => index % 251);

/** Returns the peers or the messages that are labeled with a name. */
function labeled(selector, name) {
  return [...document.querySelectorAll(selector)].filter((row) => row.querySelector('.name')?.textContent === name);
}

/** Returns the status of each transfer with this label. */
function statuses(label) {
  const rows = [...document.querySelectorAll('.transfer')].filter((row) => row.firstChild.textContent === label);
  return rows.map((row) => row.lastChild.textContent);
}

Object.assign(globalThis, {
  say(text) {
    document.getElementById('text').value = text;
    document.getElementById('send').click();
  },

  /** Sends the first half of a file. The rest follows after `finishFile()`. */
  attachFile(name) {
    const finished = new Promise((resolve) => (globalThis.finishFile = resolve));
    File.prototype.stream = () => new ReadableStream({
      start: (controller) => controller.enqueue(CONTENT.slice(0, CONTENT.length / 2)),
      async pull(controller) {
        await finished;
        controller.enqueue(CONTENT.slice(CONTENT.length / 2));
        controller.close();
      },
    });

    const transfer = new DataTransfer();
    transfer.items.add(new File([CONTENT], name));

    const picker = document.getElementById('file');
    picker.files = transfer.files;
    picker.dispatchEvent(new Event('change'));
  },

  showsDirectPath(name) {
    const showsRtt = (row) => /^\d+\.\d ms$/.test(row.querySelector('.rtt').textContent);
    return labeled('.peer', name).some((row) => row.querySelector('.badge').textContent === 'direct' && showsRtt(row));
  },

  showsMessage(name, text) {
    return labeled('.message', name).some((row) => row.querySelector('.bubble').textContent.startsWith(text));
  },

  showsNotice(text) {
    return [...document.querySelectorAll('.notice')].some((notice) => notice.textContent.startsWith(text));
  },

  showsTransfer(label, status) {
    return statuses(label).includes(status);
  },

  async offersFile(name, fileName) {
    const link = labeled('.message', name).map((row) => row.querySelector('a')).find(Boolean);
    if (link?.download !== fileName) return false;

    const bytes = new Uint8Array(await (await fetch(link.href)).arrayBuffer());
    return bytes.length === CONTENT.length && bytes.every((byte, index) => byte === CONTENT[index]);
  },
});
