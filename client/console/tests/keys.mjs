// Keys: long lists, changes of others, editing, history and restoring.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { go, violations } from './browser.mjs';
import { context } from './context.mjs';

const COUNT = 5_000;

export function keys(visit) {
  test('a long list has few elements and reaches its end', async () => {
    await context.member.putMany(Array.from({ length: COUNT }, (_, place) => `/many/${String(place).padStart(6, '0')}`));
    const page = await visit.open('keys?prefix=/many/');
    const list = page.getByRole('listbox');
    await list.getByText('000000').waitFor();
    await list.evaluate((element) => element.scrollTo(0, element.scrollHeight));
    await list.getByText('004999').waitFor();
    assert.ok((await list.locator('*').count()) <= 200);
    assert.equal(await list.getByRole('option').last().getAttribute('aria-setsize'), String(COUNT));

    await context.member.cli(['kv', 'put', '/many/000000-new', 'x']);
    await list.evaluate((element) => element.scrollTo(0, 0));
    await list.getByText('000000-new').waitFor();
    await context.member.cli(['kv', 'del', '/many/000000-new']);
    await list.getByText('000000-new').waitFor({ state: 'detached' });
    await visit.close(page);
  });

  test('a key can be found and changed, and is not overwritten unseen', async () => {
    await context.member.cli(['kv', 'put', '/app/limit', '200']);
    const page = await visit.open('keys?search=limit');
    await page.getByRole('option', { name: '/app/limit' }).click();
    await page.locator('pre', { hasText: '200' }).waitFor();
    await page.keyboard.press('e');
    await page.getByLabel('New value').fill('300');
    await context.member.cli(['kv', 'put', '/app/limit', '250']);
    await page.getByText('Somebody changed this key').waitFor();
    assert.equal(await page.getByLabel('New value').inputValue(), '300');
    await page.getByRole('button', { name: 'Replace the current value' }).click();
    await page.locator('pre', { hasText: '300' }).waitFor();
    assert.equal(await page.getByRole('button', { name: /^Environment: / }).count(), 0);
    await visit.close(page);
  });

  test('a deleted key has a history with differences and old values, and is restored from it', async () => {
    const { member } = context;
    const { revision: first } = (await member.put('/gone/key', 'host=a\nport=1')).header;
    const { revision: second } = (await member.put('/gone/key', 'host=a\nport=2')).header;
    await member.cli(['kv', 'del', '/gone/key']);
    const page = await visit.open('keys?search=/gone/key');
    await page.getByRole('link', { name: 'History of the key' }).click();
    const versions = page.getByRole('list', { name: 'Versions' }).getByRole('listitem');
    await versions.first().getByText('deleted').waitFor();
    assert.equal(await versions.count(), 3);

    await page.getByLabel(`Compare to revision ${second}`).check();
    await page.locator('.added', { hasText: 'port=2' }).waitFor();
    assert.deepEqual(await page.locator('.difference').allTextContents(), ['−removed:port=1', '+added:port=2']);
    assert.deepEqual(await violations(page), []);

    await versions.last().getByRole('link').click();
    await page.getByText('Old value').waitFor();
    await page.locator(`[data-command="meridian kv get /gone/key --rev ${first}"]`).waitFor();
    await page.getByRole('button', { name: 'Restore…' }).click();
    await page.getByText('will be created').waitFor();
    await page.getByRole('button', { name: 'Restore', exact: true }).click();
    await page.getByText('Restored 1 key').waitFor();
    assert.equal(await member.cli(['kv', 'get', '/gone/key', '--print-value-only']), 'host=a\nport=1\n');
    await visit.close(page);
  });

  test('a folder is restored as its preview shows, and not over a write that came later', async () => {
    const { member } = context;
    const { revision } = (await member.put('/undo/binary', Buffer.from([0, 255]))).header;
    await member.put('/undo/binary', '<b>text</b>');
    await member.put('/undo/new', 'seen');
    const page = await visit.open('keys?prefix=/undo/&do=restore-folder');
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Revision').fill(revision);
    await dialog.getByText('2 keys will change').waitFor();
    await dialog.locator('.added', { hasText: '00 ff' }).waitFor();
    await dialog.locator('.removed', { hasText: '<b>text</b>' }).waitFor();

    await member.put('/undo/new', 'later');
    await dialog.getByRole('button', { name: 'Restore' }).click();
    await dialog.getByText('nothing was restored').waitFor();
    await dialog.locator('.removed', { hasText: 'later' }).waitFor();
    await dialog.getByRole('button', { name: 'Restore' }).click();
    await page.getByText('Restored 2 keys').waitFor();
    await page.getByRole('option', { name: 'new' }).waitFor({ state: 'detached' });
    await go(page, 'keys?key=/undo/binary');
    await page.locator('pre', { hasText: '00000000  00 ff' }).waitFor();
    await visit.close(page);
  });

  test('a restore names a key that has got a lease since the preview', async () => {
    const { member } = context;
    const { revision } = (await member.put('-leased', 'old')).header;
    await member.put('-leased', 'new');
    const page = await visit.open(`keys?key=-leased&do=restore&back=${revision}`);
    await page.getByText('1 key will change').waitFor();
    await page.locator('[data-command="meridian kv get -- -leased"]').waitFor();

    const [, lease] = /lease (\w+)/.exec(await member.cli(['lease', 'grant', '600']));
    await member.cli(['kv', 'put', '--lease', lease, '--', '-leased', 'held']);
    await page.getByRole('button', { name: 'Restore', exact: true }).click();
    await page.locator('.warning', { hasText: /1 key was skipped.*: -leased/ }).waitFor();
    await visit.close(page);
  });

  test('the preview of a restore does not stay when the tenant changes', async () => {
    const { member } = context;
    await member.cli(['tenant', 'create', 'next']);
    const { revision } = (await member.put('/mine/key', 'old')).header;
    await member.put('/mine/key', 'new');
    const address = `keys?key=/mine/key&do=restore&back=${revision}`;
    const page = await visit.open(address);
    await page.getByText('1 key will change').waitFor();

    await go(page, `${address}&tenant=next`);
    await page.locator('dialog [data-command$="--tenant next"]').waitFor();
    assert.equal(await page.getByText('1 key will change').count(), 0);
    assert.ok(await page.getByRole('button', { name: 'Restore', exact: true }).isDisabled());
    await visit.close(page);
  });

  test('live changes appear, and wait while the list is paused', async () => {
    // A tenant of its own, because other tests write, too.
    await context.member.cli(['tenant', 'create', 'live']);
    const write = (key) => context.member.cli(['kv', 'put', key, 'x', '--tenant', 'live']);
    const page = await visit.open('live?tenant=live');
    await page.getByText(/^connected/).waitFor();
    await write('/live/one');
    await page.getByRole('link', { name: '/live/one' }).waitFor();
    await page.keyboard.press('Space');
    await write('/live/two');
    await page.getByRole('button', { name: 'Continue (1 new)' }).waitFor();
    assert.equal(await page.getByRole('link', { name: '/live/two' }).count(), 0);
    await page.keyboard.press('Space');
    await page.getByRole('link', { name: '/live/two' }).waitFor();
    await visit.close(page);
  });
}
