// The state of one cluster: nodes, paths, seeds, the relay's allocations, and the latest events.
//
// The event stream is opened before the state is read. Events that arrive meanwhile are applied afterwards, so no change is missed.

import { Refused, all, get, seg, token, unlessGone, watch } from './api.js';

/** The entries of each list that are read, so that a cluster of any size costs the same requests and memory. */
export const MAX_LISTED = { nodes: 2000, paths: 5000, members: 2000, sessions: 2000 };
/** Events kept for the page. */
const MAX_EVENTS = 1000;
/** Up to this number, nodes that have joined are read one by one; if there are more, the whole list is read again. */
const MAX_SINGLE = 20;
/** How long changes are collected before the page is updated. */
const GATHER_MS = 120;
/** The same in a cluster with more nodes than are read, whose events never pause. */
const LARGE_GATHER_MS = 1000;
/** Events that cause a request. In such a cluster they would exceed the rate limit, so the next refresh shows their effect. */
const COSTLY_EVENTS = ['node:announce', 'node:status', 'node:approval'];
/** How often the state is read again, for the values that no event reports: round trips, traffic, NAT behavior. */
const REFRESH_MS = 20_000;
/** How often the blocks and the members' views of each other are read again. A suspicion ends after 5 to 15 seconds. */
const MEMBERS_MS = 4000;
/** How long a hidden page keeps its stream: by HTTP/1.1 browsers open six connections to a server, for all tabs together. */
const HIDDEN_MS = 10_000;
const HIDDEN = new Error('the page is hidden');
/** Delays between attempts to reach the server. */
const WAITS_S = [1, 2, 4, 8, 15];

export const pair = (a, b) => (a < b ? `${a} ${b}` : `${b} ${a}`);

export class Store {
  /** `connecting`, `live`, `away` or `refused`. */
  link = 'connecting';
  /** The time of the next attempt, if the server does not answer. */
  retryAt = 0;
  /** Why the token was refused, or the event stream has failed. */
  reason = '';
  /** Why a request has failed since the state was last read. */
  failure = '';
  /** How far the server's clock is ahead of this one, in milliseconds. */
  skew = 0;
  status = null;
  /** The role of this tab's token: `admin` or `viewer`. */
  role = null;
  /** Has the event `reload` when pages have to read again what only they show. */
  reloads = new EventTarget();
  clusters = [];
  cluster = null;
  loaded = false;
  nodes = new Map();
  paths = new Map();
  /** The nodes that run the cluster layer, as they see each other. */
  members = [];
  /** The distribution of the blocks, and the first rare ones; `null`: the cluster has no blocks. */
  blocks = null;
  seeds = [];
  /** Nodes that were refused and have not joined since, also those that are not registered. */
  refusals = [];
  /** Machines that wait for the operator's approval. */
  pending = [];
  /** `null`: the server does not relay. */
  sessions = null;
  /** The relays whose allocations `sessions` lacks. */
  missingRelays = [];
  events = [];
  #listeners = new Set();
  #stop = null;
  #attempt = null;
  #hiding = null;
  #wake = null;
  #last = null;
  #queue = null;
  /** The server's time when the state was read: it contains what earlier events say. */
  #readAt = 0;
  #joined = new Set();
  #timer = null;
  #run = 0;
  /** The lists that had reached their limit when they were last read. */
  #cut = {};
  /** The readings of the cluster that have begun, and the latest of them that has ended. */
  #reads = { begun: 0, ended: 0 };

  /** Calls `listener` after changes; returns the function that stops it. */
  listen(listener) {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  changed() {
    this.#timer ??= setTimeout(() => {
      this.#timer = null;
      for (const listener of [...this.#listeners]) listener();
    }, this.isCut('nodes') ? LARGE_GATHER_MS : GATHER_MS);
  }

  start(wanted) {
    this.stop();
    const stop = new AbortController();
    this.#stop = stop;
    this.#last = null;
    Object.assign(this, { loaded: false, link: 'connecting', wanted, events: [] });
    this.#cut = {};
    this.#follow(stop.signal, ++this.#run);
    this.#repeat(REFRESH_MS, () => this.#refresh(stop.signal), stop.signal);
    this.#repeat(MEMBERS_MS, () => Promise.all([this.#readMembers(stop.signal), this.#readBlocks(stop.signal)]), stop.signal);
  }

  stop() {
    this.#stop?.abort();
    this.#stop = null;
  }

  tryNow() {
    this.#wake?.();
  }

  /** Follows the event stream, and reconnects, until stopped. */
  async #follow(signal, run) {
    for (let failures = 0; !signal.aborted;) {
      await this.#visible(signal);
      let wait = null;
      let isBlocked = false;
      // If the state can't be read, the stream is opened again later.
      const attempt = new AbortController();
      this.#attempt = attempt;
      try {
        let begun = false;
        this.#queue = [];
        await watch(this.#last, (event) => {
          if (run !== this.#run) return;
          if (!begun) {
            begun = true;
            this.#load(signal).then(() => { failures = 0; }, (error) => { if (!this.#refused(error)) attempt.abort(error); });
          }
          if (this.#queue) this.#queue.push(event);
          else this.#take(event, signal);
        }, AbortSignal.any([signal, attempt.signal]));
      } catch (error) {
        if (signal.aborted) return;
        // The stream resumes after the last event when the page is visible again.
        if (attempt.signal.reason === HIDDEN) continue;
        if (this.#refused(error)) return;
        const cause = attempt.signal.aborted ? attempt.signal.reason : error;
        wait = cause instanceof Refused ? cause.wait : null;
        this.reason = cause instanceof Refused ? cause.message : '';
        // The first failure may be a restart of the server.
        isBlocked = failures > 0 && cause instanceof TypeError && await this.#loadWithoutEvents(signal);
      }
      if (signal.aborted) return;
      const seconds = wait ?? WAITS_S[Math.min(failures, WAITS_S.length - 1)];
      failures += 1;
      this.link = isBlocked ? 'live' : 'away';
      this.retryAt = Date.now() + seconds * 1000;
      this.changed();
      await new Promise((resolve) => {
        this.#wake = resolve;
        setTimeout(resolve, seconds * 1000);
        signal.addEventListener('abort', resolve, { once: true });
      });
      this.#wake = null;
      if (signal.aborted) return;
      if (!isBlocked) this.link = 'connecting';
      this.changed();
    }
  }

  /** True if only the event stream fails: ad blockers have rules for paths like its. The state is read regularly all the same. */
  async #loadWithoutEvents(signal) {
    try {
      await this.#load(signal);
    } catch {
      return false;
    }
    this.reason = 'updates are delayed because your browser is blocking /v1/events. Allow it in your ad blocker.';
    return true;
  }

  async #visible(signal) {
    while (document.hidden && !signal.aborted) {
      await new Promise((resolve) => {
        document.addEventListener('visibilitychange', resolve, { once: true });
        signal.addEventListener('abort', resolve, { once: true });
      });
    }
  }

  /** The page is hidden. */
  rest() {
    this.#hiding ??= setTimeout(() => this.#attempt?.abort(HIDDEN), HIDDEN_MS);
  }

  /** Reads the state at once: the page is looked at again. */
  wake() {
    clearTimeout(this.#hiding);
    this.#hiding = null;
    this.tryNow();
    this.reload();
  }

  /** Reads the state at once: no event reports most of an operator's changes. */
  reload() {
    if (this.link !== 'live' || !this.cluster || !this.#stop) return;
    this.#refresh(this.#stop.signal).catch((error) => this.#failed(error));
    this.reloads.dispatchEvent(new Event('reload'));
  }

  /** After a refused token there are no further attempts. */
  #refused(error) {
    if (!(error instanceof Refused) || (error.status !== 401 && error.status !== 403)) return false;
    token.clear();
    this.stop();
    Object.assign(this, { link: 'refused', reason: error.message, loaded: false });
    this.changed();
    return true;
  }

  #failed(error) {
    if (error?.name === 'AbortError' || this.#refused(error)) return;
    this.failure = error instanceof Refused ? error.message : 'the server did not respond to a request';
    this.changed();
  }

  async #load(signal) {
    const [status, clusters, tokens] = await Promise.all(['/v1/status', '/v1/clusters', '/v1/api-tokens'].map((path) => get(path, signal)));
    this.role = tokens.caller;
    this.skew = status.now_unix_ms - Date.now();
    this.#readAt = status.now_unix_ms;
    this.status = status;
    this.clusters = clusters.items;
    const names = this.clusters.map((cluster) => cluster.name);
    const name = [this.wanted, 'default', names[0]].find((wanted) => names.includes(wanted)) ?? null;
    this.cluster = this.clusters.find((cluster) => cluster.name === name) ?? null;
    if (this.cluster) await this.#loadCluster(signal);
    const queue = this.#queue ?? [];
    this.#queue = null;
    Object.assign(this, { loaded: true, link: 'live', reason: '' });
    for (const event of queue) this.#take(event, signal);
    this.changed();
  }

  async #loadCluster(signal) {
    const base = `/v1/clusters/${seg(this.cluster.name)}`;
    // Only the cluster's home server has its nodes, seeds and blocks.
    const own = (path) => (this.cluster.foreign ? [] : this.#list(path, signal));
    const seeds = this.cluster.foreign ? { items: [] } : get(`${base}/seeds`, signal);
    const read = ++this.#reads.begun;
    const lists = await Promise.all([own('nodes'), this.#list('paths', signal), seeds, this.#relay(signal), own('refusals'), own('pending'), this.#readMembers(signal), this.#readBlocks(signal)]);
    // A slow answer must not bring back what a later one no longer has.
    if (read < this.#reads.ended) return;
    this.#reads.ended = read;
    this.failure = '';
    this.nodes = new Map(lists[0].map((node) => [node.id, node]));
    this.paths = new Map(lists[1].map((path) => [pair(path.a, path.b), path]));
    this.seeds = lists[2].items;
    this.sessions = lists[3]?.items ?? null;
    this.missingRelays = lists[3]?.missing ?? [];
    this.refusals = lists[4];
    this.pending = lists[5];
  }

  async #list(name, signal, base = this.base(), inspect = undefined) {
    const items = await all(`${base}/${name}`, signal, MAX_LISTED[name], inspect);
    this.#cut[name] = items.length >= MAX_LISTED[name];
    return items;
  }

  async #readRefusals(signal) {
    this.refusals = await this.#list('refusals', signal);
    for (const { id, refused } of this.refusals) if (this.nodes.has(id)) this.nodes.get(id).refused = refused;
    this.changed();
  }

  async #readPending(signal) {
    this.pending = await this.#list('pending', signal);
    this.changed();
  }

  async #readMembers(signal) {
    const members = await this.#list('members', signal);
    if (JSON.stringify(members) === JSON.stringify(this.members)) return;
    this.members = members;
    this.changed();
  }

  async #readBlocks(signal) {
    const found = this.cluster.foreign ? null : await get(`${this.base()}/blocks`, signal).catch(unlessGone);
    const blocks = found?.totalBlocks ? found : null;
    if (JSON.stringify(blocks) === JSON.stringify(this.blocks)) return;
    this.blocks = blocks;
    this.changed();
  }

  async #relay(signal) {
    try {
      const missing = [];
      const items = await this.#list('sessions', signal, '/v1/relay', (page) => missing.push(...page.missing ?? []));
      return { items, missing };
    } catch (error) {
      if (error instanceof Refused && error.problem?.code === 'relay_off') return null;
      throw error;
    }
  }

  async #refresh(signal) {
    this.status = await get('/v1/status', signal);
    await this.#loadCluster(signal);
    this.changed();
  }

  /** Calls `read` regularly while the page is visible and the server answers. */
  async #repeat(every, read, signal) {
    while (!signal.aborted) {
      await new Promise((resolve) => {
        setTimeout(resolve, every);
        signal.addEventListener('abort', resolve, { once: true });
      });
      if (signal.aborted || this.link !== 'live' || !this.cluster || document.hidden) continue;
      await read().catch((error) => this.#failed(error));
    }
  }

  #take(event, signal) {
    this.#last = event.id;
    if (event.type === 'system:ping') return;
    this.events.unshift(event);
    if (this.events.length > MAX_EVENTS) this.events.length = MAX_EVENTS;
    if (event.type === 'system:gap') {
      this.#queue = [];
      this.#load(signal).catch((error) => this.#failed(error));
    } else if (event.cluster === this.cluster?.name && event.timestamp >= this.#readAt) {
      this.#apply(event, signal);
    }
    this.changed();
  }

  #apply({ type, data, timestamp }, signal) {
    if (this.isCut('nodes') && COSTLY_EVENTS.includes(type)) return;
    const node = this.nodes.get(data.node);
    switch (type) {
      case 'node:announce':
        this.#ask(data.node, signal);
        break;
      case 'node:status':
        if (data.status === 'rejected') this.#readRefusals(signal).catch((error) => this.#failed(error));
        break;
      case 'node:approval':
        this.#readPending(signal).catch((error) => this.#failed(error));
        break;
      case 'node:rename':
        if (node) node.name = data.name;
        break;
      case 'node:leave':
        if (!node) break;
        if (node.ephemeral && data.graceful) this.nodes.delete(node.id);
        else Object.assign(node, { presence: null, reachability: null, public_address: null, announced_unix_ms: null, last_seen_unix_ms: timestamp });
        for (const [key, path] of this.paths) if (path.a === node.id || path.b === node.id) this.paths.delete(key);
        break;
      case 'node:class':
        if (node) Object.assign(node, { class: data.class, evidence: data.evidence, observed: data.observed, reachability: data.reachability, public_address: data.public_address });
        break;
      case 'path:change': {
        const [a, b] = data.nodes;
        if (this.paths.size >= MAX_LISTED.paths && !this.paths.has(pair(a, b))) break;
        const { path, rtt_ms, elapsed_ms } = data;
        this.paths.set(pair(a, b), { a, b, path, rtt_ms, elapsed_ms, said_unix_ms: timestamp });
        break;
      }
      case 'path:end':
        this.paths.delete(pair(...data.nodes));
        break;
      case 'seed:status':
        get(`/v1/clusters/${seg(this.cluster.name)}/seeds`, signal).then((seeds) => {
          this.seeds = seeds.items;
          this.changed();
        }).catch((error) => this.#failed(error));
        break;
      case 'cluster:state':
        Object.assign(this.cluster, { type: data.kind, effective: data.effective });
        break;
      default:
    }
  }

  /** Reads a node that has joined, together with others that join at the same time. */
  #ask(id, signal) {
    if (this.#joined.size === 0) setTimeout(() => this.#askAll(signal).catch((error) => this.#failed(error)), 2 * GATHER_MS);
    this.#joined.add(id);
  }

  async #askAll(signal) {
    const ids = [...this.#joined];
    this.#joined.clear();
    const base = `/v1/clusters/${seg(this.cluster.name)}/nodes`;
    if (ids.length > MAX_SINGLE) {
      this.nodes = new Map((await this.#list('nodes', signal)).map((node) => [node.id, node]));
    } else {
      const nodes = await Promise.all(ids.map((id) => get(`${base}/${id}`, signal).catch(unlessGone)));
      for (const node of nodes.filter(Boolean)) this.nodes.set(node.id, node);
    }
    this.refusals = this.refusals.filter(({ id }) => !this.nodes.get(id)?.presence);
    this.changed();
  }

  // Queries of the pages.

  base() {
    return `/v1/clusters/${seg(this.cluster.name)}`;
  }

  /** Whether the server may have more entries of this list than were read. */
  isCut(list) {
    return Boolean(this.#cut[list]);
  }

  /** Only a cluster's home server changes it. */
  mayChange() {
    return this.role === 'admin' && !this.cluster.foreign;
  }

  name(id) {
    // The server forgets ephemeral nodes when they leave, but their events still have their names.
    const joined = () => this.events.find(({ type, data }) => type === 'node:announce' && data.node === id);
    return this.nodes.get(id)?.name ?? joined()?.data.name ?? `${id.slice(0, 8)}…`;
  }

  present() {
    return [...this.nodes.values()].filter((node) => node.presence);
  }

  pathsOf(id) {
    return [...this.paths.values()].filter((path) => path.a === id || path.b === id);
  }
}
