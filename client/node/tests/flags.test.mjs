import assert from 'node:assert/strict';
import { test } from 'node:test';

import { OpenFeature, ProviderEvents } from '@openfeature/server-sdk';

import { connect, events, eventually, startMember } from './member.mjs';

const SWITCH = { state: 'ENABLED', variants: { on: true, off: false }, defaultVariant: 'off' };
const DEFINITIONS = {
  flagd: {
    flags: {
      early: { ...SWITCH, targeting: { if: [{ starts_with: [{ var: 'user.since' }, '2020-'] }, 'on', null] } },
      adult: { ...SWITCH, targeting: { if: [{ '>=': [{ var: 'age' }, 18] }, 'on', null] }, metadata: { owner: 'ann' } },
      newer: { ...SWITCH, targeting: { if: [{ matches: [{ var: 'name' }, 'a+'] }, 'on', null] } },
      killed: SWITCH,
      page: { state: 'ENABLED', variants: { a: { rows: [1] } }, defaultVariant: 'a' },
    },
    metadata: { team: 'shop' },
  },
  needs: { early: { attributes: ['user'] }, adult: { attributes: ['age'] } },
  remote: ['vip'],
  disabled: ['killed'],
};

/**
 * A member with these definitions, whose answer to evaluations the test can change.
 * @param {import('node:test').TestContext} context
 */
async function setUp(context) {
  /** @type {{ status: number, answer: object, stream?: import('node:http').ServerResponse }} */
  const script = { status: 200, answer: { value: true, variant: 'on', reason: 'TARGETING_MATCH' } };
  const member = await startMember(context, ({ path }, response) => {
    if (path === '/v1/config/watch' && script.status === 200)
      (script.stream = response).write(events(1, { flags: DEFINITIONS }));
    else response.writeHead(script.status).end(JSON.stringify(script.answer));
  });
  const { client, log } = connect(context, { endpoints: member.url });
  const bodies = (/** @type {string} */ part) =>
    member.asked.filter(({ path }) => path.includes(part)).map(({ body }) => body);
  return { script, client, log, bodies, checkout: client.config('checkout', { environment: 'prod' }) };
}

test('contexts are read as a member reads their JSON', async (context) => {
  const { checkout, bodies } = await setUp(context);
  const since = new Date('2020-05-01');
  assert.equal(await checkout.flag('early', false, { user: { since } }), true);
  assert.equal(await checkout.flag('early', false, { 'user.since': since, user: { since: '2021' } }), true);
  assert.equal(await checkout.flag('early', true, { user: Object.create({ since }) }), false);
  assert.equal(await checkout.flag('adult', false, { age: 18n }), true);
  assert.deepEqual(bodies('/evaluate/'), []);
  assert.equal(await checkout.flag('adult', true, { age: [18n] }), false);
  await checkout.flag('vip', false, { age: [18n], since });
  assert.deepEqual(bodies('/evaluate/'), [{ context: { age: [18], since: since.toJSON() } }]);
  const cycle = { self: {} };
  cycle.self = cycle;
  assert.equal((await checkout.flagDetails('vip', false, cycle)).errorCode, 'INVALID_CONTEXT');
});

test('an unknown operator is left to a member', async (context) => {
  const { checkout, bodies } = await setUp(context);
  assert.deepEqual([await checkout.flag('newer', false), bodies('/evaluate/').length], [true, 1]);
});

test('a result names the kill switch and stale definitions', async (context) => {
  const { script, checkout } = await setUp(context);
  const { reason, isStale } = await checkout.flagDetails('killed', true);
  assert.deepEqual([reason, isStale], ['DISABLED', undefined]);
  const provider = checkout.openFeatureProvider();
  let hasEvent = false;
  provider.events.addHandler('PROVIDER_STALE', () => (hasEvent = true));
  await provider.initialize();
  script.status = 503;
  script.stream?.end();
  await eventually(() => hasEvent);
  assert.equal((await checkout.flagDetails('killed', true)).isStale, true);
});

test('results have metadata, and the program may change their objects', async (context) => {
  const { checkout } = await setUp(context);
  assert.deepEqual((await checkout.flagDetails('adult', false)).flagMetadata, { team: 'shop', owner: 'ann' });
  (await checkout.flag('page', { rows: [0] })).rows.push(2);
  assert.deepEqual(await checkout.flag('page', {}), { rows: [1] });
  assert.equal((await checkout.flagDetails('page', 'text')).errorCode, 'TYPE_MISMATCH');
});

test('a killed flag stays killed in an outage, for all contexts', async (context) => {
  const { script, checkout, bodies, log } = await setUp(context);
  assert.equal(await checkout.flag('vip', false, { targetingKey: 'ann' }), true);
  script.answer = { value: false, variant: 'off', reason: 'STATIC' };
  await checkout.flag('vip', true, { targetingKey: 'bob' });
  script.status = 503;
  for (const targetingKey of ['ann', 'bob', 'eve']) {
    const { value, reason } = await checkout.flagDetails('vip', true, { targetingKey });
    assert.deepEqual([value, reason], [false, 'STALE']);
  }
  assert.deepEqual([bodies('/evaluate/').length, log.length], [3, 1]);
});

test('an answer that is not about a flag is an error', async (context) => {
  const { script, checkout } = await setUp(context);
  await checkout.flag('page', {});
  Object.assign(script, { status: 404, answer: { code: 'NO_SUCH_PATH', message: 'it does not exist here' } });
  const { value, errorCode } = await checkout.flagDetails('vip', true);
  assert.deepEqual([value, errorCode], [true, 'GENERAL']);
});

test('counts and events survive a failed report', async (context) => {
  const { script, client, checkout, bodies } = await setUp(context);
  await checkout.flag('adult', false, { age: 20 });
  checkout.track('purchase', { targetingKey: 'ann' }, { value: 49.9 });
  script.status = 503;
  await checkout.openFeatureProvider().onClose();
  script.status = 200;
  await checkout.flag('adult', false, { age: 20 });
  checkout.trackExposure('adult', { targetingKey: 'ann' });
  await client.close();
  assert.deepEqual(bodies('/flag-usage').at(-1).flags, [{ flag: 'adult', variants: [{ variant: 'on', count: 2 }] }]);
  const [purchase, exposure] = bodies('/track').at(-1).events;
  assert.deepEqual([purchase, exposure.flag], [bodies('/track')[0].events[0], 'adult']);
});

test('the provider needs no wait at its start, and emits events', async (context) => {
  const { script, checkout } = await setUp(context);
  const flags = OpenFeature.getClient('events');
  /** @type {string[]} */
  const seen = [];
  const { ConfigurationChanged, Ready, Stale } = ProviderEvents;
  for (const type of [ConfigurationChanged, Ready, Stale]) flags.addHandler(type, () => void seen.push(type));
  OpenFeature.setProvider('events', checkout.openFeatureProvider());
  assert.equal(await flags.getBooleanValue('adult', false, { age: 20 }), true);
  await eventually(() => seen.includes(Ready));
  seen.length = 0;
  script.stream?.write(events(2, { flags: { ...DEFINITIONS, remote: [] } }));
  await eventually(() => seen.includes(ConfigurationChanged));
  script.status = 503;
  script.stream?.end();
  await eventually(() => seen.at(-1) === Stale);
  script.status = 200;
  await eventually(() => seen.includes(Ready));
});
