import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { test } from 'node:test';

import { z } from 'zod';

import { StreamLoop } from '../src/connection/stream-loop.js';
import { jsonContext } from '../src/flags/context.js';
import { FakeClient } from '../src/index.js';
import { within } from '../src/time.js';

test('a reader cannot change a frozen value for the others', async () => {
  const client = new FakeClient({ documents: { 'shop/limits': { list: [2, 1] } } });
  const document = client.config('shop').document('limits');
  const own = { hits: 0 };

  for (const parser of [undefined, z.object({ list: z.array(z.number()) }), (json = {}) => ({ ...json, own })]) {
    const live = await document.live(/** @type {any} */ (parser), { freeze: true });
    assert.throws(() => live.get().list.sort(), TypeError);
    assert.deepEqual(live.get().list, [2, 1]);
  }
  assert.equal(Object.isFrozen(own), false);
  assert.deepEqual((await document.get()).list.sort(), [1, 2]);
});

test('a change of a shared value succeeds, with a warning', async (context) => {
  const warning = new Promise((resolve) => context.mock.method(console, 'warn', resolve));
  const client = new FakeClient({ documents: { 'shop/limits': { list: [2, 1] } } });
  const live = await client.config('shop').document('limits').live();

  assert.deepEqual(live.get().list.sort(), [1, 2]);
  assert.match(String(await within(10_000, warning)), /limits: a reader has changed the shared value/);
});

test('a context survives getters that fail or lead back, and keeps a large decimal exact', () => {
  class User {
    plan = 'pro';
    get orders() {
      throw new Error('not loaded');
    }
    get manager() {
      return new User();
    }
  }
  const id = '1234567890123456789';
  const decimal = { toJSON: () => id, toString: () => id, toNumber: () => Number(id) };

  assert.deepEqual(jsonContext({ user: new User(), id: decimal }), { user: { plan: 'pro' }, id });
});

test('a stream starts again after an unexpected error', async () => {
  const streams = new EventEmitter();
  const failures = [new RangeError()];
  const loop = new StreamLoop(1, {
    async gather() {
      if (failures.length > 0) throw failures.pop();
    },
    async follow(signal) {
      streams.emit('open');
      throw await once(signal, 'abort');
    },
    lost() {},
  });

  loop.open();
  assert.ok(await within(10_000, once(streams, 'open')));
  await loop.close();
});
