// Exports keep their kill switches, between the console and the command line in both directions.

import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';

import { load } from 'js-yaml';

import { go, saveExport } from './browser.mjs';
import { context, DIST, visitor } from './context.mjs';
import { Member } from './member.mjs';

const boolean = '{variants: {on: true, off: false}, default: "on", off: "off"}';
const BOOLEANS = ['plain', 'spared', 'regional', 'killed', 'free'];
const flagsWith = (theme, ...more) => ['# The flags of the shop.', 'flags:', ...[...BOOLEANS, ...more].map((name) => `  ${name}: ${boolean}`), ...theme, ''].join('\n');
/** Scalars that a parser in the browser could change. */
const LIMIT = '  limit: {variants: {1: 1.50, big: 9007199254740993, hex: 0x1F}, default: big, off: "1", description: 0644, owner: 2027-03-01}';
const theme = (off) => `  theme: {variants: {plain: ${off}, blue: blue}, default: blue, off: plain}`;

export function exportedFiles() {
  let member;
  let root;
  const visit = visitor(() => member);
  const cli = (tenant, line, options) => member.cli(['--tenant', tenant, ...line.split(' ')], options);

  before(async () => {
    root = mkdtempSync(join(tmpdir(), 'meridian-exports-'));
    member = await Member.start(context.program, DIST);
    const source = (line, input) => cli('default', line, { input });
    for (const line of ['app create shop', 'env create staging', 'env create prod', 'env create prod-eu --parent prod']) await source(line);
    await source('config set shop/flags --file -', flagsWith([LIMIT, theme('white')], 'removed'));
    await source('config set */flags --file -', `flags: {shared: ${boolean}}`);
    for (const line of [
      'flag off shop/plain --env prod',
      'flag on shop/spared --env prod-eu',
      'flag off shop/spared --env prod',
      'config set shop/flags /flags/regional/enabled true --region west',
      'flag off shop/regional --env prod',
      'flag off shop/killed --everywhere',
      'flag off shop/limit',
      'flag off shop/theme --env prod',
      'flag off shop/removed --env staging',
      'config set */flags /flags/shared/enabled false --env staging',
      'flag create shop/own --default on --env prod',
      'flag off shop/own --region west',
    ]) {
      await source(line);
    }
    // The kill switches keep a variant and a whole flag that the files lose.
    await source('config set shop/flags --file -', flagsWith([LIMIT, theme('black')]));
  });
  after(async () => {
    await member?.remove();
    rmSync(root, { recursive: true });
  });

  /** What a user gets from each flag in each environment. */
  async function served(tenant) {
    const found = {};
    for (const target of ['staging', 'prod', 'prod-eu']) {
      const { flags } = await member.post(`/flags/shop/${target}/ofrep/v1/evaluate/flags`, { context: { targetingKey: 'ann' } }, { 'Meridian-Tenant': tenant });
      for (const { key, value } of flags) found[`${key} in ${target}`] = value;
    }
    return found;
  }

  async function exported(name) {
    await member.cli(['export', join(root, name)]);
    return join(root, name);
  }

  async function select(page, tenant, directory) {
    await go(page, `documents?tenant=${tenant}&do=import`);
    await page.getByRole('dialog').getByLabel('A directory…').setInputFiles(directory);
  }

  async function imports(page, tenant, directory) {
    await select(page, tenant, directory);
    await page.getByRole('dialog').getByRole('button', { name: 'Apply', exact: true }).click();
    await page.getByText(/^The change is in force/).waitFor();
    await go(page, 'tenants?tenant=default');
  }

  async function changesNothing(page, tenant, directory) {
    await select(page, tenant, directory);
    await page.getByRole('dialog').getByText('This changes nothing.').waitFor();
    await go(page, 'tenants?tenant=default');
  }

  test('`meridian apply` of an export of the console turns the same flags off', async () => {
    const expected = await served('default');
    const some = ['plain in prod-eu', 'plain in staging', 'spared in prod', 'spared in prod-eu', 'theme in prod', 'removed in staging', 'shared in staging'];
    assert.deepEqual(some.map((name) => expected[name]), [false, true, false, true, 'white', false, false]);

    const page = await visit.open('documents?tenant=default');
    const directory = join(root, 'console');
    await saveExport(page, directory);
    const entriesIn = (folder) => new Set(load(readFileSync(join(folder, 'kill-switches.yaml'), 'utf8')));
    assert.deepEqual(entriesIn(directory), entriesIn(await exported('compared')));
    assert.match(await member.cli(['plan', '-f', directory]), /no differences/);

    await member.cli(['tenant', 'create', 'applied']);
    await member.cli(['--tenant', 'applied', 'apply', '-f', directory]);
    assert.deepEqual(await served('applied'), expected);

    // The copy has ordinary values instead, except where none would be valid.
    await go(page, 'documents?tenant=applied');
    await saveExport(page, join(root, 'copy'));
    assert.deepEqual([...entriesIn(join(root, 'copy'))].map(({ flag }) => flag), ['own']);
    await go(page, 'tenants?tenant=default');
    await visit.close(page);
  });

  test('an import of `meridian export` turns the same flags off, and changes nothing in its own tenant', async () => {
    const directory = await exported('command');
    const page = await visit.open();
    await changesNothing(page, 'default', directory);

    await member.cli(['tenant', 'create', 'imported']);
    await imports(page, 'imported', directory);
    assert.deepEqual(await served('imported'), await served('default'));
    await changesNothing(page, 'imported', directory);

    // Also for a region, and with the same text of each number.
    await member.cli(['tenant', 'create', 'reference']);
    await member.cli(['--tenant', 'reference', 'apply', '-f', directory]);
    const read = (tenant) => cli(tenant, 'config get shop/flags --env prod --region west');
    assert.equal(await read('imported'), await read('reference'));
    assert.match(await read('imported'), /1\.50[^]*9007199254740993/);

    // The files win.
    const expected = await served('default');
    await cli('default', 'flag on shop/plain --env prod');
    await imports(page, 'default', directory);
    assert.deepEqual(await served('default'), expected);
    await visit.close(page);
  });

  test('an import skips the kill switch of a flag that was removed from the files, and names an invalid entry', async () => {
    const directory = await exported('edited');
    const file = (name) => join(directory, name);
    const edit = (name, from, to) => writeFileSync(file(name), readFileSync(file(name), 'utf8').replace(from, to));
    edit('documents/shop/flags/defaults.yaml', /^ {2}killed: .*\n/m, '');
    // Only the server parses TOML.
    rmSync(file('documents/_all/flags/defaults.yaml'));
    writeFileSync(file('documents/_all/flags/defaults.toml'), '[flags.shared]\nvariants = {on = true, off = false}\ndefault = "on"\noff = "off"\n');
    writeFileSync(file('documents/shop/flags/environment/staging.toml'), '[flags.free]\ndefault = "off"\n');

    await member.cli(['tenant', 'create', 'edited']);
    const page = await visit.open();
    await imports(page, 'edited', directory);
    const kept = Object.entries(await served('default')).filter(([name]) => !name.startsWith('killed '));
    assert.deepEqual(await served('edited'), { ...Object.fromEntries(kept), 'free in staging': false });

    edit('kill-switches.yaml', /json: .*/, 'json: "{"');
    await select(page, 'edited', directory);
    await page.getByText('kill-switches.yaml: entry 1 is invalid').waitFor();
    await go(page, 'tenants?tenant=default');
    await visit.close(page);
  });
}
