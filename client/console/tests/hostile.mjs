// Texts of users are shown as text, and other pages cannot use the console.

import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { test } from 'node:test';

import { go } from './browser.mjs';
import { context, UNAPPROVED } from './context.mjs';

const HTML = '<img src=x onerror=alert(1)>';
const RIGHT_TO_LEFT = '\u202Egnp.exe';

export function hostile(visit) {
  test('HTML and invisible characters in all texts are shown as text', async () => {
    const { member } = context;
    await member.cli(['kv', 'put', `/hostile/${HTML}`, HTML]);
    await member.cli(['kv', 'put', `/hostile/${RIGHT_TO_LEFT}`, RIGHT_TO_LEFT]);
    await member.cli(['config', 'set', 'storefront/hostile', '/value', HTML, '--break-glass', '-m', HTML, '--ticket', 'javascript:alert(1)']);
    await member.cli(['config', 'set', 'storefront/hostile', '/order', RIGHT_TO_LEFT, ...UNAPPROVED]);
    await member.cli(['app', 'change', 'storefront', '--description', HTML]);
    await member.cli(['env', 'create', 'hostile', '--description', HTML]);
    await member.cli(['access', 'user', 'create', HTML, '--no-password']);
    await member.cli(['access', 'role', 'put', HTML]);
    await member.cli(['access', 'bind', 'add', `certificate:${HTML}`, HTML]);
    await member.cli(['access', 'token', 'issue', HTML, '--role', HTML, '--ttl', '1d']);
    const flag = JSON.stringify({ variants: { on: true, off: false }, default: 'off', off: 'off', description: HTML, owner: HTML });
    await member.cli(['config', 'set', 'storefront/flags', '/flags/hostile', flag, '--break-glass', '-m', 'test']);
    const page = await visit.open();
    const key = encodeURIComponent(`/hostile/${HTML}`);
    const places = [
      'keys?prefix=/hostile/',
      `keys?key=${key}`,
      `keys?key=${key}&view=history`,
      'documents',
      'documents?app=storefront&doc=hostile&path=/value',
      'documents?app=storefront&doc=hostile&view=history',
      'changes?view=applied',
      'environments',
      'flags?app=storefront',
      'access?view=users',
      'access?view=users&do=delete-user&of=' + encodeURIComponent(HTML),
      'access?view=roles',
      'access?view=bindings',
      'access?view=tokens',
    ];
    for (const place of places) {
      await go(page, place);
      await page.getByText(HTML).first().waitFor();
      assert.equal(await page.locator('img, a[href^="javascript:"]').count(), 0, place);
    }
    await go(page, 'keys?prefix=/hostile/');
    await page.getByText('\\xe2\\x80\\xaegnp.exe').waitFor();
    await go(page, 'documents?app=storefront&doc=hostile');
    await page.getByText('\\u202egnp.exe').waitFor();
    await visit.close(page);
  });

  test('pages of other origins neither read, write nor embed', async (run) => {
    const { member } = context;
    const foreign = createServer((_request, response) => {
      response.setHeader('Content-Type', 'text/html');
      response.end(`<iframe src="${member.url}/ui/"></iframe>`);
    });
    await new Promise((done) => foreign.listen(0, '127.0.0.1', done));
    // Also after a failure: an open server keeps the tests from ending.
    run.after(() => {
      foreign.close();
      foreign.closeAllConnections();
    });
    const browser = await context.browser.chromium.newContext();
    run.after(() => browser.close());
    const page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${foreign.address().port}/`);
    const put = JSON.stringify({ key: btoa('/stolen'), value: btoa('x') });
    await page.evaluate(
      ([url, body]) => Promise.allSettled([fetch(`${url}/v3/kv/put`, { method: 'POST', mode: 'no-cors', body })]),
      [member.url, put],
    );
    const read = await page.evaluate((url) => fetch(`${url}/v1/tenants`).then((answer) => answer.ok, () => false), member.url);
    assert.equal(read, false);
    assert.equal((await member.cli(['kv', 'get', '--prefix', '/stolen', '--keys-only'])).trim(), '');
    const [, frame] = page.frames();
    assert.equal(await frame.locator('#app').count(), 0);
  });
}
