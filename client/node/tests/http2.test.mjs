import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import http2 from 'node:http2';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { endpointOf } from '../src/connection/endpoint.js';
import { Transport } from '../src/connection/transport.js';
import { Settings } from '../src/settings.js';
import { selfSigned } from './certificate.mjs';
import { eventually } from './member.mjs';

const PATIENT = { headMs: 10_000, totalMs: 10_000 };

/**
 * A server with HTTP/2 behind a relay whose connections can freeze. It does not answer the path `/hold`.
 * @param {import('node:test').TestContext} context
 * @param {http2.Settings} [settings]
 */
async function start(context, settings) {
  const credentials = selfSigned();
  const folder = mkdtempSync(join(tmpdir(), 'meridian-http2-'));
  const cacert = join(folder, 'ca.pem');
  writeFileSync(cacert, credentials.cert);

  /** @type {http2.Http2ServerResponse[]} */
  const held = [];
  const server = http2.createSecureServer({ ...credentials, settings, allowHTTP1: true }, (request, response) => {
    if (request.url === '/hold') held.push(response);
    else response.end(request.httpVersion);
  });
  /** @type {net.Socket[]} */
  const accepted = [];
  const portOf = (/** @type {net.Server} */ one) => /** @type {net.AddressInfo} */ (one.address()).port;
  const relay = net.createServer((near) => {
    const far = net.connect(portOf(server), '127.0.0.1');
    accepted.push(near);
    near.on('error', () => {}).on('close', () => far.destroy());
    near.pipe(far.on('error', () => {})).pipe(near);
  });
  await Promise.all([server, relay].map((one) => once(one.listen(0, '127.0.0.1'), 'listening')));

  const client = new Settings({ endpoints: `https://127.0.0.1:${portOf(relay)}`, cacert }, {});
  const [endpoint = endpointOf('')] = client.endpoints;
  const transport = new Transport(client);
  context.after(() => {
    transport.close();
    for (const socket of accepted) socket.destroy();
    for (const one of [server, relay]) one.close();
    rmSync(folder, { recursive: true });
  });

  /** @type {(path: string, limits?: typeof PATIENT, signal?: AbortSignal) => Promise<string | undefined>} */
  const get = async (path, limits = PATIENT, signal) =>
    (await transport.exchange(endpoint, { method: 'GET', path, signal }, limits))?.text;
  return { get, held, accepted };
}

test('calls share the first connection, and a cancelled one ends no other', async (context) => {
  const { get, held, accepted } = await start(context);
  const cancelling = new AbortController();
  const [kept, cancelled] = [get('/hold'), get('/hold', PATIENT, cancelling.signal)];
  assert.deepEqual(new Set(await Promise.all(Array.from({ length: 90 }, () => get('/')))), new Set(['2.0']));

  cancelling.abort();
  await assert.rejects(cancelled);
  assert.equal(await get('/'), '2.0');
  held[0]?.end('kept');
  assert.deepEqual([await kept, accepted.length], ['kept', 1]);
});

test('a frozen connection is replaced after a timeout', async (context) => {
  const { get, accepted } = await start(context);
  await get('/');
  accepted[0]?.unpipe();
  await assert.rejects(get('/', { headMs: 50, totalMs: 50 }), /no answer within/);
  assert.deepEqual([await get('/'), accepted.length], ['2.0', 2]);
});

test('a timeout of one call leaves the others on a living connection alone', async (context) => {
  const { get, held } = await start(context);
  const kept = get('/hold');
  await eventually(() => held.length === 1);
  await assert.rejects(get('/hold', { headMs: 50, totalMs: 50 }), /no answer within/);
  held[0]?.end('kept');
  assert.equal(await kept, 'kept');
});

test('an answer that breaks off is an error', async (context) => {
  const { get, held, accepted } = await start(context);
  const broken = get('/hold');
  await eventually(() => held.length === 1);
  held[0]?.write('half');
  await get('/');
  accepted[0]?.end();
  await assert.rejects(broken, { wasIdle: false });
});

test('if a peer allows few streams, requests use 16 connections, and then HTTP/1.1', async (context) => {
  const { get, held, accepted } = await start(context, { maxConcurrentStreams: 1 });
  const open = [];
  for (let count = 1; count <= 16; count += 1) {
    // The answer arrives after the peer's settings.
    assert.equal(await get('/'), '2.0');
    open.push(get('/hold'));
    await eventually(() => held.length === count);
  }
  assert.deepEqual([accepted.length, await get('/')], [16, '1.1']);
  for (const response of held) response.end();
  await Promise.all(open);
});
