import assert from 'node:assert/strict';
import { once } from 'node:events';
import net from 'node:net';
import { test } from 'node:test';

import { endpointOf } from '../src/connection/endpoint.js';
import { proxyOf } from '../src/connection/proxy.js';
import { connect, eventually, startMember } from './member.mjs';

/**
 * A member that refuses its first request.
 * @param {import('node:test').TestContext} context
 * @param {{ status: number, seconds: number, refusals: number }} refusal can be shared by several members
 */
function busyMember(context, refusal) {
  return startMember(context, (_, response) => {
    if (refusal.refusals-- <= 0) response.end('{}');
    else response.writeHead(refusal.status, { 'Retry-After': refusal.seconds }).end('{"code":"BUSY"}');
  });
}

test('after 429, no member is asked, and callers that cannot wait get the error at once', async (context) => {
  const refusal = { status: 429, seconds: 20, refusals: 1 };
  const members = [await busyMember(context, refusal), await busyMember(context, refusal)];
  const { client } = connect(context, { endpoints: members.map(({ url }) => url) });
  await assert.rejects(client.kv.put('a', '1'), { code: 'BUSY', message: 'status 429' });
  await assert.rejects(client.kv.get('a'), (/** @type {any} */ error) => error.retryAfterMs > 10_000);
  assert.equal(members.flatMap(({ asked }) => asked).length, 1);
});

test('after 503 with Retry-After, only this member is avoided', async (context) => {
  const refusal = { status: 503, seconds: 20, refusals: 1 };
  const members = [await busyMember(context, refusal), await busyMember(context, refusal)];
  const { client } = connect(context, { endpoints: members.map(({ url }) => url) });
  await client.kv.get('a');
  assert.deepEqual(
    members.map(({ asked }) => asked.length),
    [1, 1],
  );
  refusal.refusals = 1;
  await assert.rejects(client.kv.get('a'), { code: 'BUSY', status: 503 });
  assert.equal(members.flatMap(({ asked }) => asked).length, 3);
});

test('a caller with time waits for the end of a refusal', async (context) => {
  const member = await busyMember(context, { status: 503, seconds: 1, refusals: 1 });
  const began = performance.now();
  assert.equal(await connect(context, { endpoints: member.url }).client.kv.get('a'), undefined);
  assert.ok(performance.now() - began >= 1_000);
  assert.equal(member.asked.length, 2);
});

test('a write without an answer keeps its id, and its outcome is unknown', async (context) => {
  const member = await startMember(context, (_, response) => response.destroy());
  const { client } = connect(context, { endpoints: member.url, timeoutMs: 500 });
  await assert.rejects(client.kv.put('a', '1'), { code: 'UNAVAILABLE', message: /outcome of the write is unknown/ });
  assert.equal(new Set(member.asked.map(({ headers }) => headers['meridian-request-id'])).size, 1);
});

test('close ends the requests that are waiting', async (context) => {
  const member = await startMember(context, () => {});
  const { client } = connect(context, { endpoints: member.url, timeoutMs: 60_000 });
  const ended = assert.rejects(client.kv.get('a'), { code: 'CLOSED' });
  await eventually(() => member.asked.length > 0);
  await client.close();
  await ended;
});

test('NO_PROXY has names, ports, addresses and ranges', () => {
  /** @type {[string, string, boolean][]} */
  const cases = [
    ['m1.example.com', 'other.test, Example.com', true],
    ['example.com', '.example.com', true],
    ['m1.example.com', '*.example.com', true],
    ['badexample.com', 'example.com', false],
    ['example.com', 'example.com:443', true],
    ['example.com:2379', 'example.com:443', false],
    ['example.com', '*', true],
    ['10.1.2.3:2379', '10.0.0.0/8', true],
    ['11.1.2.3', '10.0.0.0/8,2.3,11.0.0.0/,11.0.0.0/99,::/0', false],
    ['10.1.2.3:2379', '10.1.2.3:2379', true],
    ['[fd00::7]', 'fd00::/8', true],
    ['[fd00::7]', 'fd00:0::7', true],
    ['[fd00::7]:2379', '[fd00::7]:2379', true],
    ['[fe00::7]', 'fd00::/8', false],
    ['127.0.0.2', '', true],
    ['[::1]', '', true],
    ['127.example.com', '', false],
  ];
  for (const [host, NO_PROXY, isDirect] of cases) {
    const proxy = proxyOf(endpointOf(`https://${host}`), { HTTPS_PROXY: 'proxy.test:3128', NO_PROXY });
    assert.equal(proxy === undefined, isDirect, `${host} with ${NO_PROXY}`);
  }
});

test('connections to a proxy that does not answer are closed', async (context) => {
  const proxy = net.createServer();
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const before = { ...process.env };
  context.after(() => {
    process.env = before;
    proxy.close();
  });
  process.env.HTTPS_PROXY = `http://127.0.0.1:${/** @type {net.AddressInfo} */ (proxy.address()).port}`;
  process.env.NO_PROXY = 'other.invalid';
  let [opened, closed] = [0, 0];
  proxy.on('connection', (socket) => {
    opened += 1;
    socket
      .resume()
      .on('error', () => {})
      .on('close', () => (closed += 1));
  });
  const { client } = connect(context, { endpoints: 'https://member.invalid:2379', timeoutMs: 100 });
  await assert.rejects(client.secretGet('checkout/db'), { code: 'UNAVAILABLE' });
  await eventually(() => opened > 0 && closed === opened);
});

test('a limit that waiting does not end fails at once, and pauses nothing', async (context) => {
  const member = await startMember(context, ({ path }, response) => {
    const headers = { 'Retry-After': 20, 'Grpc-Metadata-Meridian-Code': 'MESSAGE_TOO_LARGE' };
    (path === '/v3/kv/put' ? response.writeHead(429, headers) : response).end('{}');
  });
  const { kv } = connect(context, { endpoints: member.url }).client;
  await assert.rejects(kv.put('a', '1'), { code: 'MESSAGE_TOO_LARGE', isUnavailable: false });
  assert.deepEqual([await kv.get('a'), member.asked.length], [undefined, 2]);
});
