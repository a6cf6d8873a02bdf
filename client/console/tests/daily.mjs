// Tasks of every day besides values and flags: freeze windows, labels, schemas, rotations and files.

import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { go, lastChange, saveExport } from './browser.mjs';
import { context, UNAPPROVED } from './context.mjs';

export function daily(visit) {
  /** Applies the change in the open dialog. */
  async function apply(page) {
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('button', { name: 'Apply', exact: true }).click();
    await lastChange(page).getByText('The change is in force.').waitFor();
  }

  test('a freeze window is planned and removed', async () => {
    const page = await visit.open('environments?view=freezes');
    const dialog = page.getByRole('dialog');
    await page.getByRole('button', { name: 'New freeze window' }).click();
    await dialog.getByLabel('Name').fill('holidays');
    await dialog.getByLabel('Environment').selectOption('staging');
    await dialog.getByLabel('From').fill('2099-12-23T08:00');
    await dialog.getByLabel('Until').fill('2099-12-22T08:00');
    await dialog.getByText('The end must be after the start.').waitFor();
    await dialog.getByLabel('Until').fill('2099-12-27T08:00');
    await apply(page);
    await page.getByRole('row', { name: /^holidays planned staging/ }).waitFor();
    assert.match(await context.member.cli(['freeze', 'list']), /holidays/);
    await page.getByRole('button', { name: 'Remove holidays' }).click();
    await apply(page);
    await page.getByText('No freeze windows').waitFor();
    await visit.close(page);
  });

  test('a label names a revision, and leads back to its values', async () => {
    const { member } = context;
    const set = (title) => member.cli(['config', 'set', 'storefront/labelled', '/title', title, '--env', 'staging', '-m', 'title']);
    await set('First');
    const page = await visit.open('changes?view=labels');
    await page.getByRole('button', { name: 'New label' }).click();
    await page.getByRole('dialog').getByLabel('Name').fill('release/1');
    await apply(page);
    await page.getByRole('row', { name: /^release\/1/ }).waitFor();
    await set('Second');
    await page.getByRole('button', { name: 'Back to it: release/1' }).click();
    await page.getByRole('dialog').locator('.before', { hasText: 'Second' }).waitFor();
    const part = page.waitForRequest((request) => /"restore_part".*"document":"labelled"/.test(request.postData() ?? ''));
    await page.getByRole('dialog').getByLabel('Application or document').fill('storefront/labelled');
    assert.equal((await (await part).response()).status(), 200);
    await page.getByRole('dialog').locator('.before', { hasText: 'Second' }).waitFor();
    await page.getByRole('dialog').getByRole('button', { name: 'Cancel' }).click();

    // Programs of prod can be pinned to the label.
    await page.getByRole('button', { name: 'Remove release/1' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Propose for approval' }).waitFor();
    await page.getByRole('dialog').getByRole('button', { name: 'Cancel' }).click();
    await member.cli(['label', 'delete', 'release/1', ...UNAPPROVED]);
    await page.getByRole('row', { name: /^release\/1/ }).waitFor({ state: 'detached' });
    await visit.close(page);
  });

  test('a new schema checks a document', async () => {
    const set = (title) => context.member.cli(['config', 'set', 'storefront/checked', '/title', title, '--env', 'staging']);
    await set('x');
    const page = await visit.open('documents?view=schemas');
    await page.getByRole('link', { name: 'New schema' }).click();
    await page.getByLabel('Name').fill('page');
    await page.locator('.cm-content').click();
    await page.keyboard.press('Control+a');
    await page.keyboard.insertText('type: object\nproperties:\n  title: {type: string, maxLength: 40}\n');
    await page.getByRole('button', { name: 'Apply', exact: true }).click();
    await page.getByRole('heading', { name: 'page', exact: true }).waitFor();
    await page.getByRole('button', { name: 'Add a document…' }).click();
    await page.getByRole('dialog').getByLabel(/^Document/).fill('storefront/checked');
    await page.getByRole('dialog').getByLabel(/^From this layer on/).fill('environment/staging');
    await apply(page);
    await page.getByRole('link', { name: 'storefront/checked in environment/staging' }).waitFor();
    await assert.rejects(set('x'.repeat(41)), /maxLength|longer/);
    await page.getByRole('button', { name: /^Remove storefront.checked/ }).click();
    await apply(page);
    await page.getByText('No document has to match it yet.').waitFor();
    await visit.close(page);
  });

  test('a secret gets new values on a schedule', async () => {
    const page = await visit.open();
    await context.member.cli(['secret', 'put', 'storefront/session', '--env', 'staging'], { input: 'first' });
    await go(page, 'secrets?name=storefront/session@staging');
    await page.getByRole('button', { name: 'Rotate it on a schedule…' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Interval', { exact: true }).fill('30');

    // The confirmation for roles is sent only with a target.
    async function save() {
      const sent = page.waitForRequest('**/v1/rotations/set');
      await dialog.getByRole('button', { name: 'Save' }).click();
      return (await sent).postDataJSON();
    }
    await dialog.getByLabel('System that checks the value').fill('orders-db');
    await dialog.getByLabel('Take over PostgreSQL roles').check();
    assert.equal((await save()).take_over, true);
    await dialog.getByText('no target orders-db').waitFor();
    await dialog.getByLabel('System that checks the value').fill('');
    assert.equal((await save()).take_over, undefined);
    await page.getByText('Every 30 days').waitFor();
    await page.getByRole('button', { name: 'Pause…' }).click();
    await dialog.getByRole('button', { name: 'Pause' }).click();
    await page.getByText('paused', { exact: true }).waitFor();
    assert.match(await context.member.cli(['rotation', 'show', 'storefront/session', '--env', 'staging']), /paused/);
    await page.getByRole('button', { name: 'End…' }).click();
    await dialog.getByRole('button', { name: 'End the rotation' }).click();
    await page.getByText('The value changes only if somebody stores another one.').waitFor();
    await visit.close(page);
  });

  test('a value is added, copied to another environment, and scheduled', async () => {
    const { member } = context;
    await member.cli(['config', 'set', 'storefront/copied', '/title', 'Sale', '--env', 'staging']);
    const page = await visit.open('documents?app=storefront&doc=copied&env=staging');
    const dialog = page.getByRole('dialog');
    await page.getByRole('button', { name: 'Add a value' }).click();
    await dialog.getByLabel('Name').fill('colours/main');
    await dialog.getByLabel('Value').fill('red');
    await apply(page);
    await page.getByRole('button', { name: '/colours/main' }).waitFor();

    await member.cli(['env', 'create', 'demo']);
    await go(page, 'documents?app=storefront&doc=copied&env=staging&view=compare&with=demo');
    await page.getByRole('button', { name: 'Copy from staging to demo…' }).click();
    await dialog.getByText('0 of 2 values').waitFor();
    await dialog.getByLabel('/colours/main').check();
    await apply(page);
    const read = async () => JSON.parse(await member.cli(['config', 'get', 'storefront/copied', '--env', 'demo', '-o', 'json'])).value;
    assert.deepEqual(await read(), { colours: { main: 'red' } });

    await go(page, 'documents?app=storefront&doc=copied&env=demo&path=/colours/main&do=change');
    await dialog.getByLabel('Value').fill('blue');
    await dialog.getByText('Ticket and schedule').click();
    await dialog.getByLabel('Apply at').fill('2099-12-24T08:00');
    await dialog.getByRole('button', { name: 'Schedule' }).click();
    await lastChange(page).getByText(/^The change is applied at .*2099/).waitFor();
    assert.deepEqual(await read(), { colours: { main: 'red' } });
    await page.keyboard.press('Escape');
    await visit.close(page);
  });

  test('a dialog whose address is opened while another one closes stays open', async () => {
    const page = await visit.open('environments?view=freezes&do=new');
    await page.getByRole('heading', { name: 'New freeze window' }).waitFor();
    // The browser reports the end of the dialog after the address has changed.
    await page.evaluate(() => {
      document.querySelector('dialog[open]').close();
      location.hash = '#/changes?view=labels&do=new';
    });
    await page.getByRole('dialog', { name: 'New label' }).waitFor();
    assert.match(page.url(), /labels&do=new/);
    await visit.close(page);
  });

  test('the export has the files of `meridian export`, and the import is offered beside existing documents', async () => {
    const page = await visit.open('documents');
    await page.getByRole('link', { name: 'Import…' }).waitFor();
    const directory = mkdtempSync(join(tmpdir(), 'meridian-export-'));
    try {
      await saveExport(page, directory);
      assert.match(await context.member.cli(['plan', '-f', directory]), /no differences/);
      // The first edit of an exported file needs no `--overwrite`.
      writeFileSync(join(directory, 'documents/checkout/limits/environment/staging.yaml'), 'max_items: 11\n');
      assert.match(await context.member.cli(['plan', '-f', directory]), /11/);
      await context.member.cli(['apply', '-f', directory]);
      const names = () => readdirSync(directory, { recursive: true }).filter((name) => name !== '.meridian-export').sort();
      const exported = names();
      await context.member.cli(['export', directory]);
      assert.deepEqual(exported, names());
    } finally {
      rmSync(directory, { recursive: true });
    }
    await visit.close(page);
  });

  test('a document is downloaded as a file', async () => {
    const page = await visit.open('documents?app=checkout&doc=retry&env=staging');
    await page.getByRole('button', { name: 'Download…' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Format').selectOption('properties');
    const [file] = await Promise.all([page.waitForEvent('download'), dialog.getByRole('button', { name: 'Download' }).click()]);
    assert.equal(file.suggestedFilename(), 'retry-staging.properties');
    const expected = await context.member.cli(['config', 'get', 'checkout/retry', '--env', 'staging', '--format', 'properties']);
    assert.equal(readFileSync(await file.path(), 'utf8').trim(), expected.trim());
    await visit.close(page);
  });
}
