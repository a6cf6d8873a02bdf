// What screen readers get: a committed text for each main screen. After an intended change: UPDATE=1 node tests/run.mjs ..

import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { test } from 'node:test';

import { go } from './browser.mjs';
import { context } from './context.mjs';

const FOLDER = fileURLToPath(new URL('spoken/', import.meta.url));

const SCREENS = {
  cluster: 'cluster',
  keys: 'keys?prefix=/app/',
  values: 'documents?app=checkout&doc=limits&env=prod&path=/max_items',
  layers: 'documents?app=checkout&doc=limits&env=prod&view=layers',
  environments: 'environments',
  changes: 'changes',
};

/** Replaces what differs between two runs: names, times and numbers. */
function constant(text) {
  return text
    .replaceAll(/http:\/\/127\.0\.0\.1:\d+/g, 'URL')
    .replaceAll(/\b\d+\.\d+\.\d+(\+\w+)?\b/g, 'VERSION')
    .replaceAll(/just now|\d+ (second|minute)s? ago/g, 'AGO')
    .replaceAll(/\b[0-9a-f]{8,16}\b/g, 'ID')
    .replaceAll(/\d+(\.\d+)? (B|KiB|MiB|GiB|s|min)\b/g, 'AMOUNT')
    // An entry can be on its way at any time.
    .replaceAll(/\d+ entr(y|ies) behind/g, 'no lag')
    .replaceAll(/(VERSION |VERSION"\n *- cell ")\d+/g, (_, before) => `${before}0`)
    // The size of a value and its revision, which depends on when the cluster supports the newest formats.
    .replaceAll(/AMOUNT revision \d+/g, 'AMOUNT revision REVISION');
}

/** The charts of the cluster depend on how long the member has run. Their texts are tested with a cluster of its own. */
const withoutActivity = (text) => text.replace(/(heading "Last minutes".*\n)[^]*?(?= *- heading "Members")/, '$1');

export function spoken(visit) {
  test('screen readers get the committed text of the main screens', async () => {
    const page = await visit.open();
    for (const [name, address] of Object.entries(SCREENS)) {
      await go(page, address);
      const text = `${constant(withoutActivity(await page.locator('main').ariaSnapshot()))}\n`;
      const file = `${FOLDER}${name}.yml`;
      if (process.env.UPDATE) writeFileSync(file, text);
      assert.equal(text, readFileSync(file, 'utf8'));
    }
    await visit.close(page);
  });
}
