import assert from 'node:assert/strict';
import { test } from 'node:test';

import { FakeClient, MeridianError } from '../src/index.js';
import { connect, eventually, startMember } from './member.mjs';

/** @typedef {import('../src/index.js').KeyBatch} KeyBatch */

/**
 * @param {import('node:test').TestContext} context
 * @param {Record<string, string>} [keys]
 */
function fake(context, keys) {
  const client = new FakeClient({ keys });
  /** @type {string[]} */
  const log = [];
  client.logger.warn = client.logger.error = (line) => void log.push(line);
  context.after(() => client.close());
  return { client, kv: client.kv, log };
}

/** @param {KeyBatch | undefined} batch */
const changes = (batch) => batch?.events.map(({ key, previous, entry }) => [key, previous?.text(), entry?.text()]);

test('a slow callback gets the differences after an overflow', async (context) => {
  const { kv, log } = fake(context, { 'a/kept': '1', 'a/changed': '1', 'a/deleted': '1' });
  /** @type {KeyBatch[]} */
  const batches = [];
  let proceed = () => {};
  const blocked = new Promise((resolve) => (proceed = () => resolve(undefined)));
  const keys = await kv.watchPrefix('a/', { onChange: (batch) => batches.push(batch) && blocked });
  await kv.put('a/changed', 'between');
  await kv.delete('a/deleted');
  for (let number = 0; number < 5_000; number += 1) await kv.put(`a/passing/${number}`, '1');
  await kv.deletePrefix('a/passing/');
  const revision = await kv.put('a/changed', '2');
  assert.deepEqual([keys.get('a/changed')?.text(), batches.length, log.length], ['2', 1, 1]);
  proceed();
  await eventually(() => batches.length === 2);
  assert.deepEqual([batches[1]?.reset, batches[1]?.reason, batches[1]?.revision], [true, 'overflow', revision]);
  assert.deepEqual(changes(batches[1]), [
    ['a/changed', '1', '2'],
    ['a/deleted', '1', undefined],
  ]);
  await kv.put('a/later', '3');
  await eventually(() => batches.length === 3);
  assert.deepEqual([batches[2]?.reset, changes(batches[2])], [false, [['a/later', undefined, '3']]]);
});

test('snapshots are sorted and never change, also with keys that are no text', async (context) => {
  const { kv } = fake(context);
  const [low, high] = [Buffer.from([0xff, 0xfe]), Buffer.from([0xff, 0xff])];
  const keys = await kv.watchPrefix(Buffer.from([0xff]));
  await kv.put(high, 'high');
  await kv.put(low, 'low');
  const snapshot = keys.snapshot();
  await kv.delete(low);
  assert.deepEqual(
    [...snapshot].map((entry) => entry.keyBytes),
    [low, high],
  );
  assert.deepEqual([snapshot.get(low)?.text(), keys.get(low), keys.snapshot().size], ['low', undefined, 1]);
});

test('a map with too many keys keeps its last revision', async (context) => {
  const { kv } = fake(context, { a: '1', b: '1' });
  await assert.rejects(kv.watchPrefix('', { maxKeys: 1 }), { code: 'TOO_MANY_KEYS' });
  const keys = await kv.watchPrefix('', { maxKeys: 2 });
  await kv.put('c', '1');
  await eventually(() => keys.status().trouble?.code === 'TOO_MANY_KEYS');
  assert.deepEqual([keys.size, keys.get('c'), keys.status().state], [2, undefined, 'stale']);
});

test('a failed callback is the trouble of its map, and gets later batches', async (context) => {
  const { kv, log } = fake(context);
  const keys = await kv.watch('a');
  keys.onChange(({ events }) => events[0]?.entry?.json());
  await kv.put('a', 's3cret');
  assert.equal(keys.status().trouble?.code, 'CALLBACK_FAILED');
  await kv.put('a', '1');
  assert.equal(keys.status().trouble, undefined);
  assert.doesNotMatch(log.join(), /s3cret/);
});

test('the fake client has swaps, pages, leases and outages', async (context) => {
  const { client, kv } = fake(context, { 'a/1': '1' });
  const keys = await kv.watchPrefix('a/');
  const refused = await kv.compareAndSwap('a/1', 0, '2');
  assert.deepEqual([refused.swapped, refused.entry?.text()], [false, '1']);
  assert.equal((await kv.compareAndSwap('a/1', refused.entry?.revision ?? 0, '2')).swapped, true);
  const registration = await kv.register('a/2', 'here', 10);
  const listed = [];
  for await (const entry of kv.list('a/', { pageSize: 1 })) {
    listed.push(entry.text());
    await registration.close();
  }
  assert.deepEqual([listed, keys.size, registration.isPresent], [['2', 'here'], 1, false]);
  client.failWith(new MeridianError('away', 'UNAVAILABLE'));
  await eventually(() => keys.status().state === 'stale');
  client.failWith(undefined);
  await kv.put('a/3', '3');
  await eventually(() => keys.size === 2);
});

test('wrong arguments are errors', async (context) => {
  const { kv } = fake(context);
  const calls = [
    () => kv.get(''),
    () => kv.deletePrefix(''),
    () => kv.deletePrefix(/** @type {any} */ (undefined)),
    () => kv.put('a', /** @type {any} */ (1)),
    async () => kv.put('a', '1', /** @type {any} */ (await kv.lease(5))),
    () => kv.compareAndSwap('a', /** @type {any} */ (undefined), '1'),
    () => kv.lease(0.5),
  ];
  for (const call of calls) await assert.rejects(call, TypeError, String(call));
});

test('the result of a write whose answer is no longer kept is read from the history', async (context) => {
  const member = await startMember(context, ({ path, body }, response) => {
    const kvs = [{ key: body.key, value: 'MQ==', mod_revision: '7' }];
    if (path === '/v3/kv/range') return response.end(JSON.stringify(body.revision === 6 ? { count: '3' } : { kvs }));
    // Only the answer of a branch without operations is small enough to be kept.
    if (body.compare?.[0].mod_revision === 4 && body.failure.length === 0) return response.end('{}');
    const message = 'meridian: the write was already applied at revision 7; its answer is no longer kept';
    response.writeHead(409, { 'Grpc-Metadata-Meridian-Code': 'ALREADY_APPLIED' });
    return response.end(JSON.stringify({ code: 6, message }));
  });
  const { kv } = connect(context, { endpoints: member.url }).client;
  assert.deepEqual([await kv.put('a', '1'), await kv.deletePrefix('a')], [7, 3]);
  const swaps = [await kv.compareAndSwap('a', 5, '1'), await kv.compareAndSwap('a', 4, '1')];
  assert.deepEqual(
    swaps.map(({ swapped }) => swapped),
    [true, false],
  );
});

test('a cluster that went back to a lower revision is listed again', async (context) => {
  let stored = { revision: '9', value: 'Mg==' };
  const member = await startMember(context, ({ path }, response) => {
    const header = { revision: stored.revision };
    const kvs = [{ key: 'YQ==', value: stored.value, mod_revision: '3' }];
    if (path === '/v3/kv/range') return response.end(JSON.stringify({ header, kvs }));
    response
      .setHeader('Meridian-Heartbeat-Ms', 15_000)
      .write(`${JSON.stringify({ result: { header, created: true } })}\n`);
    if (stored.revision === '9') response.end();
    return (stored = { revision: '4', value: 'MQ==' });
  });
  /** @type {KeyBatch[]} */
  const batches = [];
  await connect(context, { endpoints: member.url }).client.kv.watch('a', { onChange: (batch) => batches.push(batch) });
  await eventually(() => batches.length === 2);
  assert.deepEqual([batches[1]?.reason, changes(batches[1])], ['restore', [['a', '2', '1']]]);
});

/**
 * A member with one contender for a lock, whose key has the revision 7. It confirms no renewal.
 * @param {import('node:test').TestContext} context
 * @param {boolean} isTaken puts a holder before the contender, and refuses watches after the first one
 */
async function lockMember(context, isTaken) {
  const header = { revision: '7' };
  const kvs = isTaken ? [{ key: 'YS8x', create_revision: '5' }] : [];
  let watches = 0;
  const member = await startMember(context, ({ path, body }, response) => {
    if (path === '/v3/kv/put') kvs.push({ key: body.key, create_revision: '7' });
    if (path === '/v3/lease/keepalive') return response.writeHead(503).end('{}');
    if (path !== '/v3/watch') return response.end(JSON.stringify({ header, kvs }));
    if (isTaken && watches++ > 0) return response.writeHead(403).end('{"code": "PERMISSION_DENIED"}');
    response.setHeader('Meridian-Heartbeat-Ms', 15_000);
    response.write(`${JSON.stringify({ result: { header, created: true } })}\n`);
    return isTaken && setTimeout(() => response.end(), 100);
  });
  const { kv } = connect(context, { endpoints: member.url }).client;
  return { kv, isRevoked: () => member.asked.some(({ path }) => path === '/v3/lease/revoke') };
}

test('a waiter whose watch is refused leaves the queue', async (context) => {
  const { kv, isRevoked } = await lockMember(context, true);
  await assert.rejects(kv.lock('a', { ttl: 60, signal: AbortSignal.timeout(10_000) }), { status: 403 });
  assert.ok(isRevoked());
});

test('a lock that is lost for lack of renewals is revoked', async (context) => {
  const { kv, isRevoked } = await lockMember(context, false);
  const lock = await kv.lock('a', { ttl: 2 });
  await eventually(isRevoked);
  assert.equal(lock.signal.reason.code, 'LEASE_LOST');
});
