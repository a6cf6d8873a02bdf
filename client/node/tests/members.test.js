import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { test } from 'node:test';

import { Members } from '../src/members.js';
import { Settings } from '../src/settings.js';

test('a refused request waits as it is told, or fails at once', async (context) => {
  const waits = ['20', '1'];
  const server = createServer((_, response) => {
    const wait = waits.shift();
    response.writeHead(wait ? 429 : 200, wait ? { 'Retry-After': wait } : {}).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());
  const members = new Members(new Settings({ endpoints: [`http://127.0.0.1:${port}`] }));
  context.after(() => {
    members.close();
    server.close();
  });
  const request = () => members.request('GET', '/', undefined, { timeoutMs: 15_000 });
  await assert.rejects(request(), { status: 429, retryAfterMs: 20_000 });
  assert.deepEqual(waits, ['1']);
  assert.equal((await request()).status, 200);
});
