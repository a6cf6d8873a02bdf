// Takes the pictures in docs/pictures from the console of real members: node pictures.mjs PATH_TO_MERIDIAN [cluster | configuration]

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

import { Browser, settled } from './tests/browser.mjs';
import { DIST } from './tests/context.mjs';
import { Member } from './tests/member.mjs';

const path = (relative) => fileURLToPath(new URL(relative, import.meta.url));

/** Runs the commands of a page of the manual in a tenant, up to the command `end`. */
async function follow(member, file, tenant, end) {
  const text = readFileSync(path(file), 'utf8');
  const lines = text.slice(0, text.indexOf(`$ ${end}`)).split('\n');
  for (const [number, line] of lines.entries()) {
    if (!/^\$ .*meridian /.test(line)) continue;
    const command = line.slice(2).replace(/\bmeridian /, `"$0" --tenant ${tenant} `);
    const { status, stderr } = await member.shell(command);
    if (status !== 0 && !lines[number + 1].startsWith('Error')) throw new Error(`${line}: ${stderr}`);
  }
}

/** Starts the program of the tutorial, so that the change affects a live instance. */
async function startExample(member) {
  const env = { ...process.env, MERIDIAN_ENDPOINTS: member.url, MERIDIAN_TENANT: 'tutorial', PYTHONPATH: 'src' };
  const child = spawn('python3', ['-B', 'examples/shop.py'], { cwd: path('../python'), env, stdio: ['ignore', 'pipe', 'inherit'] });
  await Promise.race([once(child.stdout, 'data'), once(child, 'exit')]);
  return child;
}

/** A document with a value that was changed, and a secret. */
async function createDocument(member) {
  await member.cli(['env', 'create', 'prod']);
  await member.cli(['app', 'create', 'shop']);
  await member.cli(['secret', 'put', 'shop/db'], { input: 's3cret' });
  for (const words of [['/max_items', '50'], ['/max_items', '100'], ['/password', '${secret:shop/db}']]) {
    await member.cli(['config', 'set', 'shop/settings', ...words]);
  }
}

const FLAGS = [
  'app create shop',
  'env create staging',
  'env create prod',
  'flag create shop/new-basket --owner ann',
  'flag rule shop/new-basket staff --attribute team=qa --serve on',
  'flag rollout shop/new-basket 25 --env prod',
  'flag rollout shop/new-basket 100 --env staging',
  'flag create shop/wallet --default on --owner bob',
  'flag rule shop/wallet minors --attribute age<18 --serve off',
  'flag create shop/refunds --default on --owner eve',
  'flag off shop/refunds --env prod',
];

/** Flags in several states, which a program has evaluated. */
async function createFlags(member) {
  await member.cli(['tenant', 'create', 'flags']);
  for (const line of FLAGS) await member.cli(['--tenant', 'flags', ...line.split(' ')]);
  for (const [flag, count] of [['new-basket', 40], ['wallet', 12], ['refunds', 3]]) {
    const path = `/flags/shop/prod/ofrep/v1/evaluate/flags/${flag}`;
    for (let user = 0; user < count; user += 1) await member.post(path, { context: { targetingKey: `u${user}` } }, { 'Meridian-Tenant': 'flags' });
  }
}

/** `shows` is a text that appears last. */
const PICTURES = [
  { name: 'document', address: 'documents?app=shop&doc=settings&env=prod&path=/max_items', shows: 'in force', height: 520 },
  { name: 'change', address: 'changes?tenant=tutorial&waiting=sale', shows: 'prod-eu', height: 480 },
  { name: 'flags', address: 'flags?tenant=flags&env=prod', shows: 'evaluations', height: 490 },
];

/** How long the cluster gets writes before and after the election that its picture shows. */
const LOAD_MS = 40_000;

async function take(browser, url, { name, address, shows, height }) {
  const person = await browser.person({ viewport: { width: 1200, height }, timezoneId: 'UTC' });
  const page = await person.open(url, address);
  await page.locator('main').getByText(shows).first().waitFor();
  await settled(page);
  await page.evaluate(() => document.activeElement.blur());
  await page.screenshot({ path: path(`../../docs/pictures/${name}.png`) });
  await person.leave();
}

async function takeConfiguration(browser, program) {
  const member = await Member.start(program, DIST);
  let example;
  try {
    await createDocument(member);
    await follow(member, '../../docs/tutorial.md', 'tutorial', 'meridian --as bob change plan');
    await createFlags(member);
    example = await startExample(member);
    for (const picture of PICTURES) await take(browser, member.url, picture);
  } finally {
    example?.kill();
    await member.remove();
  }
}

async function writeFor(member, durationMs) {
  for (const end = Date.now() + durationMs; Date.now() < end; await sleep(50)) await member.put('visits', String(Date.now()));
}

/** The cluster of `meridian dev --global`, after it has lost its leader and got that member back. */
async function takeCluster(browser, program) {
  const member = await Member.start(program, DIST, undefined, {}, 'global');
  try {
    await writeFor(member, LOAD_MS);
    await member.cli(['dev', 'kill', 'leader']);
    await member.cli(['dev', 'start']);
    await writeFor(member, LOAD_MS);
    await take(browser, member.url, { name: 'cluster', address: 'cluster', shows: 'Healthy', height: 800 });
  } finally {
    await member.remove();
  }
}

const [program, only] = process.argv.slice(2);
if (!program) throw new Error('usage: node pictures.mjs PATH_TO_MERIDIAN [cluster | configuration]');
const browser = await Browser.start();
try {
  if (only !== 'cluster') await takeConfiguration(browser, program);
  if (only !== 'configuration') await takeCluster(browser, program);
} finally {
  await browser.stop();
}
