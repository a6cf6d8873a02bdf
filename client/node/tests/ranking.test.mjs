import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { Ranking } from '../src/connection/ranking.js';
import { MeridianError } from '../src/errors.js';

test('failures cause fewer probes while no member is current', async (t) => {
  let now = 0;
  t.mock.method(performance, 'now', () => now);
  const probe = t.mock.fn(async () => undefined);
  const endpoints = [1, 2].map((port) => ({ name: `m${port}`, host: '127.0.0.1', port, isTls: false, prefix: '' }));
  const ranking = new Ranking(endpoints, '', { probe, closeIdle() {} });

  for (; now < 10_000; now += 1_000) {
    for (const endpoint of endpoints) ranking.leave(endpoint, new MeridianError('no answer', 'UNAVAILABLE'));
    await setImmediate();
  }
  assert.equal(probe.mock.callCount(), 2 * endpoints.length);
});
