/** A scripted member, for answers that a real one does not give on demand. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import http from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

import { Client } from '../src/index.js';

/** @typedef {{ path: string, body: any, headers: http.IncomingHttpHeaders }} Asked */
/** @typedef {import('node:test').TestContext} Context */

/** @type {WeakMap<Context, Client>} */
const clients = new WeakMap();

/** @param {() => unknown} condition */
export async function eventually(condition) {
  for (const deadline = Date.now() + 10_000; !(await condition()); await sleep(2)) {
    assert.ok(Date.now() < deadline, `not in time: ${condition}`);
  }
}

/**
 * Starts a member that ends with the test. Its answers have the headers of Meridian.
 * @param {Context} context
 * @param {(asked: Asked, response: http.ServerResponse) => unknown} answer
 */
export async function startMember(context, answer) {
  const member = { url: '', epoch: 0, asked: /** @type {Asked[]} */ ([]) };
  const server = http.createServer(async (request, response) => {
    let text = '';
    for await (const part of request) text += part;
    const asked = { path: request.url ?? '', body: text ? JSON.parse(text) : undefined, headers: request.headers };
    response.setHeader('Meridian-Epoch', member.epoch).setHeader('Meridian-Cluster', 'c1');
    if (request.headers['meridian-probe']) return void response.end('{}');
    member.asked.push(asked);
    answer(asked, response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  member.url = `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`;
  context.after(async () => {
    // Otherwise its last reports would wait for this member.
    await clients.get(context)?.close();
    server.close().closeAllConnections();
  });
  return member;
}

/**
 * A client that ends with the test, and the lines of its log above the level debug.
 * @param {Context} context
 * @param {import('../src/index.js').ClientOptions} options
 */
export function connect(context, options) {
  /** @type {string[]} */
  const log = [];
  const add = (/** @type {string} */ line) => void log.push(line);
  const client = new Client({ instance: '', logger: { debug() {}, info: add, warn: add, error: add }, ...options });
  clients.set(context, client);
  context.after(() => client.close());
  return { client, log };
}

/**
 * The events of one revision.
 * @param {number} revision
 * @param {Record<string, unknown>} documents those of the application `checkout`
 */
export function events(revision, documents = {}, { isComplete = true } = {}) {
  const texts = Object.entries(documents).map(([document, content]) => {
    const data = {
      application: 'checkout',
      document,
      id: `${revision}-0`,
      revision,
      sha256: `sum${revision}`,
      content,
    };
    return `event: document\ndata: ${JSON.stringify(data)}\n\n`;
  });
  return texts.join('') + (isComplete ? `event: revision\ndata: {"read_revision":${revision}}\n\n` : '');
}
