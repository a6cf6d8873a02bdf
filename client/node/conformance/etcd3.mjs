/** Runs a lock of etcd3, and the manual's recipe for an election, in several processes. */

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';

import { Project, eventually, example } from './project.mjs';

const FUNCTIONS = `
const sendInvoices = () => new Promise((resolve) => {
  console.log('locked');
  process.stdin.once('data', resolve);
});
const startScheduler = () => console.log('leads');
const stopScheduler = () => console.log('stopped');
`;

const LOCK = "await etcd.lock('locks/invoices').ttl(5).do(sendInvoices);\n";

const project = new Project(process.argv[2]);
project.install(['etcd3@1.1.2']);
project.write('recipe.mjs', FUNCTIONS + example('Locks and elections of etcd3').replace('const campaign', `${LOCK}$&`));

const first = project.start('recipe.mjs');
await eventually('the first program has the lock', () => first.output.includes('locked'));
const refused = project.start('recipe.mjs');
await eventually('another one is refused', () => refused.output.includes('EtcdLockFailedError'));
assert.doesNotMatch(refused.output, /^locked$/m);

first.child.stdin.write('\n');
await eventually('the first program leads', () => first.output.includes('leads'));
const second = project.start('recipe.mjs');
await eventually('the second program gets the free lock', () => second.output.includes('locked'));
second.child.stdin.write('\n');
await sleep(2_000);
assert.doesNotMatch(second.output, /leads/);

first.child.kill('SIGKILL');
await eventually('the second program leads after a crash of the first one', () => second.output.includes('leads'));
second.child.kill('SIGKILL');
