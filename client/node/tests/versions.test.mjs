/** Versions, transactions and locks with a `FakeClient`. Conformance has them with real members. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';

import { FakeClient, RevisionError } from '../src/index.js';
import { FakeKeys } from '../src/testing/fake-keys.js';

test('a transaction is one revision for reads, history and watches', async () => {
  await withClient(async ({ kv }) => {
    const before = await kv.put('a/1', 'first');
    const result = await kv.transaction({
      when: [
        { key: 'a/1', value: 'first' },
        { key: 'a/2', is: '<', version: 1 },
      ],
      then: [{ delete: 'a/1' }, { put: 'a/2', value: 'second' }, { get: 'a/1' }],
    });
    assert.deepEqual(result, { succeeded: true, revision: before + 1, entries: [undefined], deleted: 1 });
    assert.equal((await kv.get('a/1', { revision: before }))?.text(), 'first');
    await assert.rejects(kv.get('a/1', { revision: before + 2 }), RevisionError);

    const values = [];
    for await (const { entry } of await kv.history('a/1')) values.push(entry?.text());
    assert.deepEqual(values, [undefined, 'first']);

    const ending = new AbortController();
    const batches = kv.watchPrefixAfter('a/', before, { signal: ending.signal });
    const types = (await batches.next()).value?.events.map(({ type }) => type);
    assert.deepEqual(types, ['delete', 'put']);
    const waiting = batches.next();
    ending.abort();
    await assert.rejects(waiting, { name: 'AbortError' });
  });
});

test('the stream of a slow program ends, and resumes without a gap', async (t) => {
  const streams = t.mock.method(FakeKeys.prototype, 'watch');
  await withClient(async ({ kv }) => {
    const batches = kv.watchAfter('a', (await kv.put('a', '')) - 1);
    await batches.next();
    const written = [];
    for (let count = 0; count < 8; count++) written.push(await kv.put('a', Buffer.alloc(1 << 20)));
    await turn();
    assert.equal(streams.mock.callCount(), 1);

    const received = [];
    for await (const { revision, events } of batches) {
      received.push(...events.map((event) => event.revision));
      if (revision === written.at(-1)) break;
    }
    assert.deepEqual([received, streams.mock.callCount()], [written, 2]);
  });
});

test('a mistake in a transaction is not sent', async () => {
  await withClient(async ({ kv }) => {
    /** @type {any[]} */
    const mistakes = [
      { when: [{ key: 'a', revision: undefined }] },
      { when: [{ key: 'a', revision: 1, version: 1 }] },
      { when: [{ key: 'a', is: '>=', version: 1 }] },
      { then: [{ deletePrefix: '' }] },
      { then: [{ delete: 'a', prefix: true }] },
      { else: [] },
    ];
    for (const mistake of mistakes) await assert.rejects(kv.transaction(mistake), TypeError);
  });
});

/** @param {(client: FakeClient) => Promise<void>} run */
async function withClient(run) {
  const client = new FakeClient();
  await run(client).finally(() => client.close());
}
