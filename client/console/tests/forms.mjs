// Forms edit stored text: untouched they change nothing, and an edit leaves all else as it is written.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { after, before, test } from 'node:test';
import { fileURLToPath } from 'node:url';

import { go, lastChange, ruleForm, violations } from './browser.mjs';
import { context, DIST } from './context.mjs';
import { Member } from './member.mjs';

const PASSWORD = 'correct horse battery';
const SECRET = 'kq8Zr2vL0pXw';
const SETTINGS = { host: 'db1', url: 'pg://app:${secret:shop/db}@db1', api: 'https://${ref:#/host}/v1', options: ['-p', '${secret:shop/db}'], teams: ['qa'] };
const RULES = [
  { name: 'staff', if: { attribute: 'team', in: '${ref:settings#/teams}' }, serve: 'key' },
  { name: 'host', if: { attribute: 'host', equals: '${ref:settings#/host}' }, serve: 'key' },
];
const FLAGS = {
  flags: {
    pay: { variants: { key: '${secret:shop/db}', none: '' }, default: 'none', description: '', rules: RULES },
    idle: { variants: { on: true, off: false }, default: 'off' },
    half: { variants: { on: true, off: false }, default: 'off', rules: [{ name: 'rollout', serve: 'on', percent: 50 }] },
  },
  segments: { staff: { include: ['${ref:settings#/host}'] } },
};

const DOCUMENT = 'documents?app=shop&doc=settings&env=prod';
const FLAG = 'flags?app=shop&env=prod&flag=';
const WAITS = 'The effect appears here while you type.';
const NOTHING = 'This changes nothing.';

/** The source file of each form that edits a stored object, its address, and what it says while it is untouched. */
const OF_EDITORS = [
  ...['/url', '/api', '/options'].map((path) => ['ChangeValue', `${DOCUMENT}&path=${path}&do=change`, WAITS]),
  ['EditLayer', `${DOCUMENT}&view=edit&place=defaults`, 'The effect of your changes appears here'],
  ['EditFlag', `${FLAG}pay&do=details`, NOTHING],
  ['EditRules', `${FLAG}pay&do=rules`, WAITS],
  ['RollOut', `${FLAG}half&do=rollout`, NOTHING],
  ['EditSegment', 'flags?app=shop&env=prod&view=segments&do=edit&of=staff', NOTHING],
];
const OF_ADMINISTRATORS = [
  ['Schema', 'documents?schema=limits', 'The effect of your changes appears here'],
  ['Edit', 'environments?do=edit&of=prod', NOTHING],
  ['EditFreeze', 'freezes?do=edit&of=later', NOTHING],
  ['EditRotation', 'secrets?name=shop/key&do=schedule', 'Replace the value on a schedule'],
  ['Edit', 'tenants?do=edit&of=default', 'Number of keys'],
];

export function forms() {
  let member;
  const people = [];
  const pages = {};
  const root = (line, ...more) => member.cli([...line.split(' '), ...more], { env: { MERIDIAN_USER: 'root', MERIDIAN_PASSWORD: PASSWORD } });
  const layerOf = async (document) => JSON.parse(await root(`config layer shop/${document} --env prod --format json`));

  async function apply(form) {
    await form.getByRole('button', { name: 'Apply', exact: true }).click();
    await lastChange(form.page()).getByText('The change is in force.').waitFor();
  }

  before(async () => {
    member = await Member.start(context.program, DIST);
    const setUp = (line, input) => member.cli(line.split(' '), { input });
    const content = (document, value) => ({ set_content: { layer: { application: 'shop', document }, document: value } });
    const later = { from_unix_ms: 4_000_000_012_345, until_unix_ms: 4_000_000_112_345, reason: '' };
    const edits = [
      { set_application: { name: 'shop', state: {} } },
      { set_environment: { name: 'prod', state: {} } },
      ...['db', 'key'].map((name) => ({ set_secret: { name: `shop/${name}`, value: btoa(SECRET) } })),
      content('settings', SETTINGS),
      content('flags', FLAGS),
      { put_schema: { name: 'limits', document: { type: 'object' } } },
      { set_freeze: { name: 'later', state: later } },
    ];
    await member.post('/v1/changes', { edits });
    await member.post('/v1/access/user/create', { name: 'ed', password: PASSWORD });
    for (const line of ['rotation set shop/key --every 90d', 'access role put team', 'access grant add team read --config --path defaults', 'access bind add ed meridian:editor', 'kv put greeting hello']) await setUp(line);
    await setUp('auth enable', PASSWORD);
    for (const name of ['root', 'ed']) {
      people.push(await context.browser.person({ viewport: { width: 1440, height: 900 }, permissions: ['clipboard-read', 'clipboard-write'] }));
      pages[name] = await people.at(-1).signIn(member.url, name, PASSWORD);
    }
  });
  after(async () => {
    await Promise.all(people.map((person) => person.leave())).finally(() => member?.remove());
  });

  test('each form for a stored object is tested here', () => {
    const folder = fileURLToPath(new URL('../src', import.meta.url));
    const files = readdirSync(folder, { recursive: true }).filter((file) => file.endsWith('.svelte'));
    const editing = files.filter((file) => /new Fields\(.*, (stored|\(\) =>)/.test(readFileSync(join(folder, file), 'utf8')));
    const tested = [...OF_EDITORS, ...OF_ADMINISTRATORS].map(([name]) => name);
    assert.ok(editing.length > 0);
    assert.deepEqual(editing.filter((file) => !tested.includes(basename(file, '.svelte'))), []);
  });

  for (const [name, all] of [['root', [...OF_EDITORS, ...OF_ADMINISTRATORS]], ['ed', OF_EDITORS]]) {
    test(`an untouched form has no mask and no secret, and changes nothing (${name === 'root' ? 'with' : 'without'} reveal)`, async () => {
      const page = pages[name];
      const submit = page.getByRole('button', { name: /^(Apply|Save|Propose)/, disabled: false });
      for (const [, address, text] of all) {
        await go(page, address);
        await page.getByText(text).first().waitFor();
        assert.equal(await submit.count(), 0, address);
        const typed = await page.locator('input, textarea').evaluateAll((fields) => fields.map(({ value }) => value).join('\n'));
        assert.ok(!typed.includes('********') && !typed.includes(SECRET), `${address}: ${typed}`);
        await go(page, 'applications');
      }
      if (name !== 'root') return;
      await go(page, 'keys?key=greeting');
      await page.getByRole('button', { name: 'Edit', exact: true }).click();
      await page.getByRole('button', { name: 'Save', disabled: true }).waitFor();
      await page.getByRole('button', { name: 'Cancel' }).click();

      const rules = await root('access export');
      await go(page, 'access?view=roles&do=role&of=team');
      await submit.click();
      await page.getByRole('dialog').waitFor({ state: 'detached' });
      assert.equal(await root('access export'), rules);
    });
  }

  test('an edited value keeps its references, and the application shows it beside the inherited one', async () => {
    const page = pages.ed;
    const dialog = page.getByRole('dialog');
    const field = dialog.getByLabel('Value');
    await go(page, `${DOCUMENT}&path=/api&do=change`);
    assert.equal(await field.inputValue(), SETTINGS.api);
    await field.fill('https://db1/v2');
    await dialog.getByText('becomes fixed text').waitFor();
    await dialog.getByRole('button', { name: 'Cancel' }).click();

    await go(page, `${DOCUMENT}&path=/url&do=change`);
    assert.equal(await field.inputValue(), SETTINGS.url);
    await field.fill('pg://app:********@db2');
    await dialog.getByText('in place of a secret').first().waitFor();
    await field.fill(SETTINGS.url.replace('db1', 'db2'));
    await apply(dialog);
    assert.equal(await root('config get shop/settings /url --env prod'), `pg://app:${SECRET}@db2\n`);

    await go(page, 'applications?app=shop');
    await page.getByRole('row', { name: 'settings/url "pg://app:${secret:shop/db}@db1" "pg://app:${secret:shop/db}@db2"' }).waitFor();
    assert.deepEqual(await violations(page), []);
  });

  test('pasted lines and columns become items, and other rules stay as they are written', async () => {
    const page = pages.ed;
    const form = ruleForm(page);
    const field = form.getByLabel('Value', { exact: true });
    async function paste(text) {
      await page.evaluate((copied) => navigator.clipboard.writeText(copied), text);
      await field.press('Control+V');
    }
    await go(page, `${FLAG}pay&do=rules`);
    await form.getByRole('button', { name: 'Add a rule' }).click();
    await form.getByLabel('Name', { exact: true }).fill('countries');
    await form.getByLabel('Attribute', { exact: true }).fill('country');
    // The comparison "is" becomes "is one of".
    await paste('US\r\nCA\r\nKorea, Republic of\r\n');
    await paste('MX\tUS');
    await field.pressSequentially('DE, "a,b", FR');
    await form.getByRole('button', { name: 'Remove CA from the list' }).click();
    assert.deepEqual(await violations(page), []);

    // Somebody else adds a rule meanwhile.
    await root('flag rule shop/pay beta --attribute plan=beta --serve key --env prod');
    await form.getByRole('button', { name: 'Keep both' }).click();
    await apply(form);
    const { rules } = (await layerOf('flags')).flags.pay;
    assert.deepEqual(rules.slice(0, 2), RULES);
    assert.deepEqual(rules.slice(2).map(({ name }) => name), ['beta', 'countries']);
    assert.deepEqual(rules[3].if, { attribute: 'country', in: ['US', 'Korea, Republic of', 'MX', 'DE', 'a,b', 'FR'] });

    await go(page, `${FLAG}pay&do=details`);
    await page.getByRole('dialog').getByLabel('Owner').fill('shop');
    await apply(page.getByRole('dialog'));
    assert.deepEqual((await layerOf('flags')).flags.pay, { rules, owner: 'shop' });
  });

  test('a switch does not look on if everybody gets off', async () => {
    const page = pages.ed;
    await go(page, 'flags?app=shop&env=prod');
    const look = (name) => page.getByRole('switch', { name: `shop/${name} in prod` }).locator('span').evaluate((track) => getComputedStyle(track).justifyContent);
    assert.deepEqual([await look('half'), await look('idle')], ['end', 'normal']);
  });

  test('the command of a comparison with the defaults works', async () => {
    const page = pages.ed;
    await go(page, `${DOCUMENT}&view=compare&labels=tier=canary`);
    const line = (await page.getByText('meridian config diff').innerText()).replace(/^\$/, '');
    const { status, stderr } = await member.shell(line, { MERIDIAN_USER: 'ed', MERIDIAN_PASSWORD: PASSWORD });
    assert.equal(status, 0, `${line}: ${stderr}`);
  });
}
