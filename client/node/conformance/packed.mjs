/** Installs the packed package, and uses it with Jest, TypeScript and the manual's examples. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';

import { Project, eventually, example } from './project.mjs';

const WITH_MEMBER = `
const { Client, MeridianError } = require('meridian-config');

test('documents, flags and keys of a member', async () => {
  const client = new Client();
  const checkout = client.config('checkout', { environment: 'prod' });
  const limits = await checkout.document('limits').live(async (json) => json, { check: async () => {} });
  expect(limits.get()).toStrictEqual({ max_items: 50 });
  const details = await checkout.flagDetails('new-basket', false, { team: 'qa' });
  expect(details).toMatchObject({ value: true, reason: 'TARGETING_MATCH' });
  await client.kv.register('jest', Buffer.from('here'), 10);
  expect((await client.kv.watch('jest')).get('jest').text()).toBe('here');
  await expect(client.secretGet('checkout/nothing')).rejects.toBeInstanceOf(MeridianError);
  await client.close();
});
`;

const TYPED = `
import { OpenFeature } from '@openfeature/server-sdk';
import { Client, FakeClient, Live, type KeyBatch, type Secret, type Status } from 'meridian-config';
import { z } from 'zod';

export async function use(client: Client = new FakeClient()) {
  const checkout = client.config('checkout');
  const limits: Live<{ max: number }> = await checkout.document('limits').live(z.object({ max: z.number() }));
  const count: Live<number> = await checkout.document('limits').live(async (json) => Number(json));
  const secret: Secret = (await client.secretLive('checkout/db')).get();
  const status: Status = limits.status();
  let isNew = await checkout.flag('new-basket', false, { targetingKey: 'ann', since: new Date() });
  isNew = true;
  const onChange = ({ events }: KeyBatch) => events.map((event) => event.type === 'put' && event.entry.text());
  const keys = await client.kv.watchPrefix('services/', { onChange });
  OpenFeature.setProvider(checkout.openFeatureProvider());
  // @ts-expect-error
  client.config('checkout', { env: 'prod' });
  // @ts-expect-error
  const text: string = await checkout.flag('limit', 1);
  return [count, secret, status, isNew, text, [...keys.snapshot()].map((entry) => entry.revision)];
}
`;

const IDENTITY = `
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import * as imported from 'meridian-config';

for (const [name, required] of Object.entries(createRequire(import.meta.url)('meridian-config'))) {
  assert.equal(imported[name], required, name);
}
`;

const project = new Project(process.argv[2]);
const meridian = (/** @type {string} */ line) => project.run(process.env.MERIDIAN_PROGRAM ?? '', ...line.split(' '));
const folder = fileURLToPath(new URL('..', import.meta.url));
const versions = JSON.parse(readFileSync(`${folder}/package.json`, 'utf8')).devDependencies;
const tools = ['@openfeature/server-sdk', '@types/node', 'typescript', 'zod'];
const archive = project.run('npm', 'pack', '--silent', folder);
project.install([`./${archive}`, 'jest@30.5.2', 'express@5.3.0', ...tools.map((name) => `${name}@${versions[name]}`)]);

meridian('app create checkout');
meridian('config set checkout/limits /max_items 50');
meridian('flag create checkout new-basket');
meridian('flag rule checkout new-basket staff --attribute team=qa --serve on');

project.write('identity.mjs', IDENTITY);
project.run('node', 'identity.mjs');

project.write('page.test.js', example('Test your code'));
project.write('member.test.js', WITH_MEMBER);
project.run('node_modules/.bin/jest', '--runInBand', '--no-cache', '--testTimeout=60000');

const files = ['typed.cts', 'typed.mts'];
for (const name of files) project.write(name, TYPED);
project.run('node_modules/.bin/tsc', '--module', 'node16', '--strict', '--noEmit', '--types', 'node', ...files);

project.write(
  'keys.mjs',
  `import { Client } from 'meridian-config';\nconst client = new Client();\n${example('Keys')}`,
);
assert.equal(project.run('node', 'keys.mjs'), 'put services/checkout/a 10.0.0.7:3000');

const [port = ''] = (process.env.CONFORMANCE_PORTS ?? '').split(',');
project.write('service.mjs', example('A service with Express'));
const { child } = project.start('service.mjs', { HOST: '127.0.0.1', PORT: port });
/** @param {object} expected */
const answers = (expected) =>
  eventually(`the service answers ${JSON.stringify(expected)}`, async () => {
    const response = await fetch(`http://127.0.0.1:${port}/basket/ann`).catch(() => undefined);
    return isDeepStrictEqual(await response?.json(), expected);
  });
await answers({ isNew: false, maxItems: 50 });
meridian('config set checkout/limits /max_items 60');
meridian('flag rollout checkout new-basket 100');
await answers({ isNew: true, maxItems: 60 });
child.kill('SIGTERM');
await eventually('the service ends by itself', () => child.exitCode === 0);
