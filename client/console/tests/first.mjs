// The first steps in an empty store, without a command line.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';

import { go, lastChange } from './browser.mjs';
import { context, DIST, SHOP, visitor } from './context.mjs';
import { Member } from './member.mjs';

export function first() {
  let member;
  const visit = visitor(() => member);
  before(async () => {
    member = await Member.start(context.program, DIST);
  });
  after(() => member?.remove());

  const get = async (...words) => JSON.parse(await member.cli(['config', 'get', ...words, '-o', 'json'])).value;

  test('the first document and the first flag create their applications', async () => {
    const page = await visit.open();
    const dialog = page.getByRole('dialog');
    for (const name of ['Load the example…', 'Create an application…', 'Import files…']) await page.getByRole('button', { name }).waitFor();
    await page.getByRole('link', { name: 'Add the first value…' }).click();
    await dialog.getByLabel('Application').fill('web');
    await dialog.getByText('it is created with the same change').waitFor();
    await dialog.getByLabel('Name').fill('limit');
    await dialog.getByLabel('Value').fill('5');
    await page.getByRole('button', { name: 'Apply', exact: true }).click();
    await page.getByText('The change is in force.').waitFor();
    assert.deepEqual(await get('web/settings'), { limit: 5 });

    await go(page, 'flags');
    await page.getByRole('button', { name: 'Create the first flag' }).click();
    await dialog.getByLabel('Application').fill('shop');
    await dialog.getByLabel('Name').fill('new-basket');
    await dialog.getByRole('button', { name: 'Apply', exact: true }).click();
    await lastChange(page).getByText('The change is in force.').waitFor();
    await page.getByRole('link', { name: 'new-basket' }).waitFor();
    await visit.close(page);
  });

  test('files of several formats and an exported directory are imported, and errors name the file', async () => {
    const page = await visit.open('home?do=import');
    const dialog = page.getByRole('dialog');
    const file = (name, text) => ({ name, mimeType: 'text/plain', buffer: Buffer.from(text) });
    const apply = async () => {
      await dialog.getByRole('button', { name: 'Apply', exact: true }).click();
      await lastChange(page).getByText('The change is in force.').waitFor();
    };
    await dialog.getByLabel('Files…').setInputFiles([file('pool.toml', 'size = 5'), file('mail.properties', 'smtp.host=a.example')]);
    await dialog.getByLabel('Application').fill('imported');
    await apply();
    assert.deepEqual([await get('imported/pool'), await get('imported/mail')], [{ size: 5 }, { smtp: { host: 'a.example' } }]);

    await go(page, 'home?do=import');
    await dialog.getByLabel('Files…').setInputFiles([file('broken.json', '{')]);
    await dialog.getByLabel('Application').fill('imported');
    await dialog.getByText('broken.json:').waitFor();
    await dialog.getByLabel('A directory…').setInputFiles(SHOP);
    await apply();
    assert.equal((await get('checkout/limits', '--env', 'prod')).max_items, 100);
    await page.keyboard.press('Escape');

    // The same files are part of the console.
    await go(page, 'home?do=example');
    await dialog.getByText('This changes nothing.').waitFor();
    await page.keyboard.press('Escape');
    await visit.close(page);
  });

  test('without authentication, a change can be declined and approved', async () => {
    const cli = (line) => member.cli(['--tenant', 'reviews', '--as', 'ann', ...line.split(' ')]);
    await member.cli(['tenant', 'create', 'reviews']);
    for (const line of ['app create shop', 'env create prod --approvals 1', 'config set shop/limits /max 7 --propose --apply-when-approved -m sale']) await cli(line);
    const person = await context.browser.person();
    const page = await person.open(member.url, 'home?tenant=reviews');
    await page.getByRole('link', { name: 'Review sale' }).click();
    await page.getByRole('button', { name: 'Decline…' }).click();
    await page.getByLabel('What has to be different?').fill('too early');
    await page.getByRole('dialog').getByRole('button', { name: 'Decline' }).click();
    await page.getByText(/Declined by .*console/).waitFor();
    await page.getByRole('button', { name: 'Approve' }).click();
    await page.waitForURL(/applied=/);
    await go(page, 'home?tenant=reviews');
    await page.getByRole('link', { name: /^Undo new document shop.limits/ }).waitFor();
    await person.leave();
  });

  test('the result of loading the example stays when the first environments exist', async () => {
    await member.cli(['tenant', 'create', 'trial']);
    const page = await visit.open('home?tenant=trial');
    const dialog = page.getByRole('dialog');
    await page.getByRole('button', { name: 'Load the example…' }).click();
    await dialog.getByRole('button', { name: 'Apply', exact: true }).click();
    await page.waitForFunction(() => /[?&]env=prod/.test(location.hash));
    await lastChange(page).getByText('The change is in force.').waitFor();
    await lastChange(page).getByRole('link', { name: 'Undo…' }).waitFor();
    await page.keyboard.press('Escape');
    await visit.close(page);
  });
}
