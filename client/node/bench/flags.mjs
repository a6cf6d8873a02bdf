/**
 * Compares the processor time of a flag with five rules with LaunchDarkly's SDK, which reads the same rules from a file
 * and sends no events:
 *
 *     node bench/flags.mjs PATH_TO_MERIDIAN [FIRST_OF_TWO_PORTS]
 *
 * Each evaluation has another user. Most of them pass all rules, and end in the split of the last one.
 */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

import { OpenFeature } from '@openfeature/server-sdk';

import { Project, eventually } from '../conformance/project.mjs';
import { Client } from '../src/index.js';

const EVALUATIONS = 20_000;
const ROUNDS = 7;
const SILENT = { debug() {}, info() {}, warn() {}, error() {} };

/** Each condition for Meridian, and the operator and values for LaunchDarkly. The fifth rule is a split. */
const CONDITIONS = [
  { attribute: 'email', own: { endsWith: '@example.com' }, op: 'endsWith', values: ['@example.com'] },
  { attribute: 'country', own: { in: ['NZ', 'IS', 'LU'] }, op: 'in', values: ['NZ', 'IS', 'LU'] },
  { attribute: 'plan', own: { equals: 'enterprise' }, op: 'in', values: ['enterprise'] },
  { attribute: 'age', own: { '>=': 80 }, op: 'greaterThanOrEqual', values: [80] },
];

let users = 0;

function nextUser() {
  const number = (users += 1);
  return {
    key: `user-${number}`,
    email: number % 50 ? 'ann@mail.test' : 'ann@example.com',
    country: number % 47 ? 'DE' : 'NZ',
    plan: number % 43 ? 'free' : 'enterprise',
    age: 18 + (number % 64),
  };
}

/** @param {Project} project */
async function openLaunchDarkly(project) {
  project.install(['@launchdarkly/node-server-sdk@9.16.4']);
  const split = { variations: [25_000, 75_000].map((weight, variation) => ({ variation, weight })) };
  const rules = [
    ...CONDITIONS.map(({ attribute, op, values }) => ({
      id: attribute,
      clauses: [{ attribute, op, values }],
      variation: 0,
    })),
    { id: 'split', clauses: [], rollout: split },
  ];
  const flag = {
    key: 'basket',
    version: 1,
    on: true,
    salt: 'basket',
    variations: [true, false],
    fallthrough: { variation: 1 },
  };
  project.write('flags.json', JSON.stringify({ flags: { basket: { ...flag, offVariation: 1, rules } } }));
  const load = createRequire(join(project.folder, 'package.json'));
  const { FileDataSourceFactory } = load('@launchdarkly/node-server-sdk/integrations');
  const updateProcessor = new FileDataSourceFactory({ paths: [join(project.folder, 'flags.json')] }).getFactory();
  const options = { updateProcessor, sendEvents: false, diagnosticOptOut: true, logger: SILENT };
  return load('@launchdarkly/node-server-sdk').init('none', options).waitForInitialization({ timeout: 10 });
}

/**
 * @param {Project} project
 * @param {string} program
 * @param {number} port
 */
async function startMember(project, program, port) {
  const [endpoint, peer] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + 1}`];
  const urls = {
    'listen-client': endpoint,
    'advertise-client': endpoint,
    'listen-peer': peer,
    'initial-advertise-peer': peer,
  };
  const flags = Object.entries(urls).map(([name, url]) => `--${name}-urls=${url}`);
  const given = ['server', '--name=m1', `--initial-cluster=m1=${peer}`, '--data-dir=data', ...flags];
  const member = spawn(program, given, { cwd: project.folder, stdio: 'ignore' });
  process.once('exit', () => member.kill('SIGKILL'));
  await eventually('the member is ready', async () => (await fetch(`${endpoint}/readyz`).catch(() => undefined))?.ok);
  project.run(program, 'app', 'create', 'bench', '--endpoints', endpoint);
  const rules = [
    ...CONDITIONS.map(({ attribute, own }) => ({ name: attribute, if: { attribute, ...own }, serve: 'on' })),
    { name: 'split', split: Object.entries({ on: 25, off: 75 }) },
  ];
  const body = JSON.stringify({ flags: { basket: { variants: { on: true, off: false }, default: 'off', rules } } });
  const headers = { 'Content-Type': 'application/json' };
  assert.ok((await fetch(`${endpoint}/v1/config/bench/flags/content`, { method: 'PUT', headers, body })).ok);
  return { member, endpoint };
}

/**
 * Prints the median time of each candidate, and its ratio to the first one. The candidates take turns.
 * @param {string} title
 * @param {Record<string, (user: ReturnType<typeof nextUser>) => Promise<boolean>>} candidates
 */
async function compare(title, candidates) {
  const rows = Object.entries(candidates).map(([name, evaluate]) => ({
    name,
    evaluate,
    times: /** @type {number[]} */ ([]),
  }));
  // The first round only lets the compiler optimise.
  for (let round = 0; round <= ROUNDS; round += 1) {
    for (const { name, evaluate, times } of rows) {
      const batch = Array.from({ length: EVALUATIONS }, nextUser);
      let on = 0;
      const before = process.cpuUsage();
      for (const user of batch) on += Number(await evaluate(user));
      const { user, system } = process.cpuUsage(before);
      if (round > 0) times.push((user + system) / EVALUATIONS);
      assert.ok(Math.abs(on / EVALUATIONS - 0.32) < 0.03, `${name} gives the flag to ${on} of ${EVALUATIONS} users`);
      await new Promise(setImmediate);
    }
  }
  const medians = rows.map(({ times }) => times.sort((one, other) => one - other)[ROUNDS >> 1] ?? 0);
  console.log(title);
  rows.forEach(({ name }, place) => {
    const [median = 0, base = 0] = [medians[place], medians[0]];
    console.log(`  ${name.padEnd(32)}${median.toFixed(2).padStart(7)} µs${(median / base).toFixed(2).padStart(7)} x`);
  });
}

const [, , program, port = '24990'] = process.argv;
assert.ok(program, 'usage: node bench/flags.mjs PATH_TO_MERIDIAN [FIRST_OF_TWO_PORTS]');
const project = new Project(mkdtempSync(join(tmpdir(), 'meridian-bench-')));
process.once('exit', () => rmSync(project.folder, { recursive: true, maxRetries: 3 }));
const theirs = await openLaunchDarkly(project);
const { member, endpoint } = await startMember(project, resolve(program), Number(port));
const client = new Client({ endpoints: endpoint, instance: '', logger: SILENT });
const bench = client.config('bench');
await OpenFeature.setProviderAndWait(bench.openFeatureProvider());
const standard = OpenFeature.getClient();
const nothing = {
  metadata: { name: 'nothing' },
  resolveBooleanEvaluation: async () => ({ value: Math.random() < 0.32 }),
};
await OpenFeature.setProviderAndWait('nothing', /** @type {any} */ (nothing));
const alone = OpenFeature.getClient('nothing');

/** @type {Parameters<typeof compare>[1]} */
const candidates = {
  LaunchDarkly: ({ key, email, country, plan, age }) =>
    theirs.variation('basket', { kind: 'user', key, email, country, plan, age }, false),
  Meridian: ({ key, email, country, plan, age }) =>
    bench.flag('basket', false, { targetingKey: key, email, country, plan, age }),
  'Meridian through OpenFeature': ({ key, email, country, plan, age }) =>
    standard.getBooleanValue('basket', false, { targetingKey: key, email, country, plan, age }),
  'OpenFeature without any rules': ({ key, email, country, plan, age }) =>
    alone.getBooleanValue('basket', false, { targetingKey: key, email, country, plan, age }),
};
await compare('with a member', candidates);
member.kill('SIGKILL');
await eventually('the provider is stale', () => String(standard.providerStatus) === 'STALE');
await compare('while members are away', candidates);
theirs.close();
await client.close();
