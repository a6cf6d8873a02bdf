import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

import { connect, events, eventually, startMember } from './member.mjs';

/**
 * A member at which every document is 1. The test writes its streams.
 * @param {import('node:test').TestContext} context
 * @param {import('../src/index.js').ClientOptions} [options]
 */
async function setUp(context, options) {
  /** @type {{ known: string | undefined, count: number, response: import('node:http').ServerResponse }[]} */
  const streams = [];
  const member = await startMember(context, ({ path, body }, response) => {
    if (path === '/v1/config/watch') {
      streams.push({ known: body.documents[0].known, count: body.documents.length, response });
    } else response.setHeader('Meridian-Revision', 1).end(path.startsWith('/v1/config/') ? '1' : '{}');
  });
  const { client, log } = connect(context, { endpoints: member.url, ...options });
  /** @param {number} number */
  const stream = async (number) => {
    await eventually(() => streams[number]);
    return /** @type {(typeof streams)[0]} */ (streams[number]);
  };
  return { member, client, log, stream, checkout: client.config('checkout') };
}

test('a document is sent again only if the stream ends before it is used', async (context) => {
  const { checkout, stream } = await setUp(context);
  const limits = await checkout.document('limits').live();
  (await stream(0)).response.end(events(2, { limits: 2 }, { isComplete: false }));
  assert.deepEqual([(await stream(1)).known, limits.get()], [undefined, 1]);
  (await stream(1)).response.end(events(2, { limits: 2 }));
  assert.deepEqual([(await stream(2)).known, limits.get()], ['2-0', 2]);
});

test('a stream does not fail because an idle connection was closed with the last one', async (context) => {
  const { checkout, stream, log } = await setUp(context);
  const limits = await checkout.document('limits').live();
  (await stream(0)).response.write(events(2, { limits: 2 }));
  await eventually(() => limits.get() === 2);

  // This read leaves the connection that the next stream takes.
  await checkout.document('limits').get();
  (await stream(0)).response.destroy();
  (await stream(1)).response.destroy();
  (await stream(2)).response.write(events(3, { limits: 3 }));
  await eventually(() => limits.get() === 3);
  assert.deepEqual(log, []);
});

test('an agent without members is the trouble of its values', async (context) => {
  const { checkout, stream } = await setUp(context);
  const limits = await checkout.document('limits').live();
  const { response } = await stream(0);
  response.write(`event: source\ndata: {"source":"memory"}\n\n${events(2, { limits: 2 })}`);
  await eventually(() => limits.get() === 2);
  assert.deepEqual([limits.status().state, limits.status().trouble?.code], ['stale', 'UNAVAILABLE']);
  response.write('event: source\ndata: {"source":"member"}\n\n');
  await eventually(() => limits.status().state === 'connected');
  assert.equal(limits.status().trouble, undefined);
});

test('the stream of a replaced cluster ends', async (context) => {
  const { member, checkout, stream } = await setUp(context);
  const limits = await checkout.document('limits').live();
  (await stream(0)).response.write(events(2, { limits: 2 }));
  await eventually(() => limits.get() === 2);
  member.epoch = 1;
  await checkout.document('limits').get();
  assert.equal((await stream(1)).known, '2-0');
});

test('loops over changes end with the client', async (context) => {
  const { client, checkout } = await setUp(context);
  const limits = await checkout.document('limits').live();
  setTimeout(() => void client.close(), 5);
  for await (const value of limits.changes()) assert.fail(`${value}`);
});

test('the documents of a revision wait for an asynchronous check', async (context) => {
  const { checkout, stream } = await setUp(context);
  /** @type {(() => void)[]} */
  const waiting = [];
  const check = async (/** @type {number} */ value) => {
    if (value > 1) await new Promise((resolve) => waiting.push(() => resolve(undefined)));
    if (value === 4) throw new Error('too many');
  };
  const [limits, page] = await Promise.all([
    checkout.document('limits').live(Number, { check }),
    checkout.document('page').live(),
  ]);
  // On a busy machine, the first stream can begin before the second document is open.
  const first = await stream(0);
  const { response } = first.count === 2 ? first : await stream(1);
  response.write(events(2, { limits: 2, page: 2 }));
  await eventually(() => waiting.length === 1);
  response.write(events(3, { limits: 3 }) + events(4, { limits: 4 }));
  await sleep(20);
  assert.deepEqual([limits.get(), page.get(), waiting.length], [1, 1, 1]);
  waiting[0]?.();
  await eventually(() => waiting.length === 2);
  assert.deepEqual([limits.get(), page.get()], [2, 2]);
  waiting[1]?.();
  await eventually(() => limits.status().rejected?.revision === 4);
  assert.equal(limits.get(), 2);
});

test('refresh waits for a stream that begins after it', async (context) => {
  const { checkout, stream } = await setUp(context);
  const limits = await checkout.document('limits').live();
  const { response } = await stream(0);
  const refreshed = [limits.refresh(), limits.refresh()];
  response.write(events(2, { limits: 2 }));
  (await stream(1)).response.write(events(3, { limits: 3 }));
  assert.deepEqual(await Promise.all(refreshed), [3, 3]);
  await assert.rejects(limits.refresh({ timeoutMs: 50 }), { code: 'UNAVAILABLE' });
  limits.close();
  await assert.rejects(limits.refresh(), { code: 'CLOSED' });
});

test('a report has the previous content until the callbacks have returned, then their failure', async (context) => {
  const { member, checkout, stream, log } = await setUp(context, { instance: 'web' });
  const limits = await checkout.document('limits').live();
  /** @type {((error: Error) => void) | undefined} */
  let fail;
  limits.onChange(() => new Promise((_, reject) => (fail = reject)));
  (await stream(0)).response.write(events(2, { limits: 2 }));
  await eventually(() => fail);
  const reported = () => member.asked.findLast(({ path }) => path.endsWith('/web'))?.body.documents[0];
  await eventually(reported);
  assert.deepEqual([reported().status, reported().revision], ['applied', 1]);
  fail?.(new RangeError('s3cret\n    at s3cret'));
  await eventually(() => reported().status === 'failed');
  const { revision, rejected_revision, sha256, place } = reported();
  assert.deepEqual([revision, rejected_revision, sha256, place], [2, 2, 'sum2', 'callback']);
  assert.match(log.join(), /checkout\/limits: a callback has thrown RangeError\n {4}at .*feed\.test/);
  assert.doesNotMatch(log.join(), /s3cret/);
});

test('a document for a synchronised switch is prepared first, and used at its time', async (context) => {
  const { member, checkout, stream } = await setUp(context, { instance: 'web' });
  const limits = await checkout.document('limits').live();
  const { response } = await stream(0);
  const send = (/** @type {object} */ rollout) =>
    response.write(events(2, { limits: 2 }).replace('"content"', `"rollout":${JSON.stringify(rollout)},"content"`));
  send({ change: 'sale', prepare: true });
  await eventually(() => member.asked.at(-1)?.body?.documents[0].prepared_revision === 2);
  assert.equal(limits.get(), 1);
  const switchAt = Date.now() + 200;
  send({ change: 'sale', from_unix_ms: switchAt });
  await eventually(() => limits.get() === 2);
  assert.ok(Date.now() >= switchAt - 5);
  assert.equal(limits.status().rollout, 'sale');
});

test('an invalid name does not affect the other values', async (context) => {
  const member = await startMember(context, ({ body }, response) => {
    const names = JSON.stringify(body?.documents ?? []);
    if (!body) response.end('1');
    else if (names.includes('Bad App')) response.writeHead(400).end('{"code":"CONFIG_NAME"}');
    else response.write(events(2, { limits: 2 }));
  });
  const { client } = connect(context, { endpoints: member.url });
  assert.equal((await client.config('Bad App').flagDetails('basket', true)).errorCode, 'GENERAL');
  const limits = await client.config('checkout').document('limits').live();
  await eventually(() => limits.get() === 2);
});
