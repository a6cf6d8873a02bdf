// The holder of each built-in role does its main task, on the command line and in the console.

import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';

import { eventually, go, lastChange, settled } from './browser.mjs';
import { context, DIST } from './context.mjs';
import { Member } from './member.mjs';

const PASSWORD = 'correct horse battery';
const PHONE = { viewport: { width: 360, height: 740 }, hasTouch: true, isMobile: true };
const STOPPED = ['home', 'list', 'page', 'search', 'pinned', 'both', 'cli'];

let member;
const credentialsOf = (name) => ({ MERIDIAN_USER: name, MERIDIAN_PASSWORD: PASSWORD });
const as = (name) => (line, input) => member.cli(line.split(' '), { input, env: credentialsOf(name) });
const root = as('root');
const valueOf = async (path, environment) => (await root(`config get shop/settings ${path} --env ${environment}`)).trim();
const flagOf = async (name, environment) => (await root(`flag evaluate shop ${name} --env ${environment} --targeting-key ann`)).trim();

const press = (area, name) => area.getByRole('button', { name, exact: true }).click();
const inForce = (page) => lastChange(page).getByText('The change is in force.').waitFor();

/** Opens a screen, to which the navigation must lead, too. */
async function open(page, address) {
  await go(page, address);
  await page.locator(`nav a[href^="#/${address.split('?')[0]}"]`).first().waitFor({ state: 'attached' });
}

async function changeValue(page, path, environment, value) {
  await open(page, `documents?app=shop&doc=settings&env=${environment}&path=${path}`);
  await page.getByText('Edit…').click();
  await page.getByRole('dialog').getByLabel('Value').fill(value);
}

/** For a task that the console does not have. The user learns there which role they have. */
async function showsRole(page, role) {
  await open(page, 'access');
  await page.getByText(`meridian:${role}`).first().waitFor();
}

/** Confirms the kill switch whose dialog is open. */
async function stop(page, name) {
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('Reason').and(page.locator(':focus')).fill('payments fail');
  await press(dialog, 'Disable now');
  await inForce(page);
  assert.equal(await flagOf(name, 'prod'), 'false');
}

/** `cli` runs a command as the holder. `page` is signed in as the holder. */
const TASKS = {
  async viewer(cli, page) {
    const masked = await cli('config get shop/settings --env prod --masked');
    assert.match(masked, /host/);
    assert.doesNotMatch(masked, /db\.example/);
    await open(page, 'documents');
    await page.locator('main').getByRole('link', { name: 'settings' }).click();
    await page.locator('main').getByText('host').first().waitFor();
    assert.doesNotMatch(await page.locator('main').innerText(), /db\.example/);
  },

  async reader(cli, page) {
    assert.equal(await cli('config get shop/settings /host --env prod'), 'db.example\n');
    await open(page, 'documents?app=shop&doc=settings&env=prod');
    await page.getByText('db.example').first().waitFor();
    await open(page, 'flags?app=shop&env=prod');
    assert.ok(await page.getByRole('switch', { name: 'shop/always in prod', exact: true }).isDisabled());
  },

  async 'secret-reader'(cli, page) {
    assert.equal((await cli('secret get shop/key --env staging')).trim(), 'hunter2');
    await open(page, 'secrets?env=staging&name=shop/key@staging');
    await press(page, 'Show for 30 s');
    await page.getByText('hunter2').waitFor();
  },

  // A role for programs. `meridian flag evaluate` reads the rules, which needs `read`.
  async 'flag-client'(cli, page) {
    const headers = { Authorization: `Basic ${btoa(`flag-client:${PASSWORD}`)}` };
    const { value } = await member.post('/flags/shop/prod/ofrep/v1/evaluate/flags/always', { context: { targetingKey: 'ann' } }, headers);
    assert.equal(value, true);
    assert.match(await cli('access whoami'), /meridian:flag-client/);
    await showsRole(page, 'flag-client');
  },

  async 'flag-editor'(cli, page) {
    await cli('flag rollout shop/edited 100 --env staging');
    assert.equal(await flagOf('edited', 'staging'), 'true');
    await open(page, 'flags?app=shop&env=staging&flag=edited');
    await press(page, 'Roll out…');
    await page.getByLabel('Share of the users').fill('0');
    await press(page, 'Apply');
    await inForce(page);
    assert.equal(await flagOf('edited', 'staging'), 'false');

    // In production they need an approval, and learn who can do without.
    await open(page, 'flags?app=shop&env=prod&flag=always&do=off');
    await page.getByText(/In an emergency, .*flag-stopper/).waitFor();
    await page.getByRole('button', { name: 'Propose for approval' }).waitFor();
    assert.equal(await page.getByRole('button', { name: 'Disable now' }).count(), 0);
  },

  async 'flag-stopper'(cli, page) {
    await cli('flag off shop/cli --env prod --break-glass -m fails');
    assert.equal(await flagOf('cli', 'prod'), 'false');

    await open(page, 'flags?env=prod');
    const toggle = page.getByRole('switch', { name: 'shop/list in prod', exact: true });
    await toggle.click();
    await page.getByRole('button', { name: 'Disable now' }).waitFor();
    assert.equal(await page.getByRole('button', { name: /Propose/ }).count(), 0);
    await stop(page, 'list');
    // Enabling is another permission.
    await toggle.and(page.locator('[aria-checked=false]:disabled')).waitFor();

    await open(page, 'flags?app=shop&env=prod&flag=page');
    await press(page, 'Disable in prod…');
    await stop(page, 'page');
    assert.equal(await page.getByRole('button', { name: /^(Enable|Roll out|Edit)/ }).count(), 0);

    await page.keyboard.press('Control+k');
    await page.getByRole('combobox', { name: 'Find' }).fill('disable search prod');
    await page.locator('[role=option][aria-selected=true]', { hasText: 'Disable search in prod' }).click();
    await stop(page, 'search');
  },

  async editor(cli, page) {
    await cli('config set shop/settings /edited 1 --env staging');
    await changeValue(page, '/edited', 'staging', '2');
    await press(page, 'Apply');
    await inForce(page);
    assert.equal(await valueOf('/edited', 'staging'), '2');
  },

  async operator(cli, page) {
    for (const name of ['first', 'second']) {
      await root(`config set shop/operated-${name} /size 1 --env prod --propose=${name} -m ${name}`);
      await as('approver')(`change approve ${name}`);
    }
    await cli('change apply first');
    await open(page, 'changes?waiting=second');
    await page.getByRole('button', { name: 'Roll out…', disabled: false }).waitFor();
    await settled(page);
    await press(page, 'Apply');
    await inForce(page);
    for (const name of ['first', 'second']) assert.equal(await root(`config get shop/operated-${name} /size --env prod`), '1\n');
  },

  async 'on-call'(cli, page) {
    await cli('config set shop/settings /urgent 1 --env prod --break-glass -m fails');
    await changeValue(page, '/urgent', 'prod', '2');
    await press(page, 'Apply now, without approval…');
    await page.getByLabel('Reason').fill('still fails');
    await press(page, 'Apply now');
    await inForce(page);
    assert.equal(await valueOf('/urgent', 'prod'), '2');
  },

  async approver(cli, page) {
    for (const name of ['one', 'two']) await root(`config set shop/approved-${name} /size 1 --env prod --propose=${name} -m ${name}`);
    await cli('change approve one');
    // The first page does not say that nothing waits while it does not know yet.
    await go(page, 'home');
    const held = [];
    await page.route('**/v1/waiting*', (route) => held.push(route));
    await page.reload();
    await eventually(() => held.length, Boolean);
    await page.getByRole('heading', { name: 'Applications' }).waitFor();
    assert.equal(await page.getByText('Nothing needs you now').count(), 0);
    await page.unroute('**/v1/waiting*');
    for (const route of held) await route.continue().catch(() => {});
    await page.getByRole('link', { name: 'Review two' }).click();
    await press(page, 'Approve');
    await page.getByText('You have approved this change.').waitFor();
    for (const name of ['one', 'two']) await root(`change apply ${name}`);
  },

  async 'secret-admin'(cli, page) {
    await cli('secret put shop/typed --env staging', 'first');
    await open(page, 'secrets?env=staging&do=new');
    const dialog = page.getByRole('dialog');
    // The only application is chosen already.
    await dialog.getByLabel(/^Name/).fill('pasted');
    await dialog.getByLabel('Value', { exact: true }).fill('second');
    await dialog.locator('.buttons .primary:enabled').click();
    await dialog.waitFor({ state: 'detached' });
    for (const [name, value] of [['typed', 'first'], ['pasted', 'second']]) assert.equal((await root(`secret get shop/${name} --env staging`)).trim(), value);
  },

  'policy-admin': (cli, page) => managesAccess(cli, page, 'pat'),
  'tenant-admin': (cli, page) => managesAccess(cli, page, 'tom'),

  async auditor(cli, page) {
    assert.match(await cli('audit tail -n 500'), /root/);
    await open(page, 'audit');
    await page.getByRole('cell', { name: /root/ }).first().waitFor();
  },

  async attester(cli, page) {
    const { results } = JSON.parse((await member.shell('meridian compliance run -o json', credentialsOf('attester'))).stdout);
    const { control, environment } = results.find((one) => one.status === 'needs_attestation');
    await open(page, `compliance?${new URLSearchParams({ of: `${control} ${environment}` })}`);
    await press(page, 'Confirm it…');
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('What did you check?').fill('checked');
    await press(dialog, 'Confirm it');
    await dialog.waitFor({ state: 'detached' });
    await cli(`compliance attest ${control} --owner attester --statement again${environment && ` --env ${environment}`}`);
  },

  async 'key-custodian'(cli, page) {
    await cli('secret key rotate');
    await showsRole(page, 'key-custodian');
  },

  async 'cluster-admin'(cli, page) {
    await cli('tenant create typed');
    await open(page, 'tenants');
    await press(page, 'New tenant');
    await page.getByRole('dialog').getByLabel(/^Name/).fill('clicked');
    await press(page, 'Create');
    await page.getByRole('link', { name: 'clicked', exact: true }).waitFor();
    assert.match(await cli('tenant list'), /clicked[^]*typed/);
  },

  async 'cluster-auditor'(cli, page) {
    await root('tenant create audited');
    assert.match(await eventually(() => cli('audit tail --cluster'), (text) => text.includes('audited')), /audited/);
    await open(page, 'audit');
    await page.getByRole('cell', { name: /audited/ }).first().waitFor();
  },

  async 'cluster-key-custodian'(cli, page) {
    await cli('keys rotate');
    await showsRole(page, 'cluster-key-custodian');
  },

  async 'backup-operator'(cli, page) {
    const folder = join(member.directory, 'backups');
    mkdirSync(folder);
    const [recipient] = /age1\w+/.exec(await root(`backup keygen ${join(member.directory, 'backup.key')}`));
    await root(`backup set --location ${folder} --recipient ${recipient}`);
    await cli('backup now');
    await page.reload();
    await open(page, 'backups');
    const answered = page.waitForResponse('**/v1/backup/create');
    await press(page, 'Back up now');
    const answer = await answered;
    assert.equal(answer.status(), 200, await answer.text());
  },
};

async function managesAccess(cli, page, name) {
  await cli(`access user create ${name}`, PASSWORD);
  await root(`access token issue user:${name} --role meridian:viewer --ttl 1h`);
  await open(page, 'access?view=users');
  await page.getByRole('link', { name: `Disable ${name}`, exact: true }).click();
  await page.getByText(new RegExp(`The token \\S+ of user:${name} ends`)).waitFor();
  await press(page.getByRole('dialog'), 'Disable');
  await page.getByRole('link', { name: `Enable ${name}`, exact: true }).waitFor();
  await assert.rejects(as(name)('access whoami'));
}

async function withPage(name, display, use) {
  const person = await context.browser.person(display);
  try {
    const page = await person.signIn(member.url, name, PASSWORD);
    await use(page);
    assert.deepEqual(await page.locator('.problem').allInnerTexts(), []);
  } finally {
    await person.leave();
  }
}

export function roles() {
  before(async () => {
    member = await Member.start(context.program, DIST);
    const setUp = (line, input) => member.cli(line.split(' '), { input });
    for (const line of ['app create shop', 'env create staging', 'env create prod', 'env create prod-eu --parent prod', 'config set shop/settings /host db.example', 'flag create shop/edited']) await setUp(line);
    const flags = Object.fromEntries(['always', ...STOPPED].map((name) => [name, { variants: { on: true, off: false }, default: 'on', off: 'off' }]));
    const layer = { application: 'shop', document: 'flags' };
    await member.post('/v1/changes', { edits: Object.entries(flags).map(([name, value]) => ({ set_path: { layer, path: `/flags/${name}`, value } })) });
    await setUp('config set shop/flags /flags/pinned/enabled true --env prod-eu');
    await setUp('secret put shop/key --env staging', 'hunter2');
    await setUp('env change prod --approvals 1');

    for (const name of [...Object.keys(TASKS), 'night', 'both']) await member.post('/v1/access/user/create', { name, password: PASSWORD });
    for (const name of Object.keys(TASKS)) await setUp(`access bind add ${name} meridian:${name}${/^(cluster|backup)-/.test(name) ? ' --cluster' : ''}`);
    // As the manual advises.
    for (const name of ['night', 'both']) await setUp(`access bind add ${name} meridian:flag-stopper/shop --config --path environment/prod`);
    await setUp('access bind add night meridian:flag-stopper/shop --config --path environment/prod-eu');
    await setUp('access bind add both meridian:flag-editor');
    await setUp('auth enable', PASSWORD);
  });
  after(() => member?.remove());

  test('each built-in role has a task here', async () => {
    const { roles: all } = JSON.parse(await root('access role list -o json'));
    const names = all.flatMap(({ name }) => /^meridian:([^/]+)$/.exec(name)?.[1] ?? []);
    assert.deepEqual(names.sort(), Object.keys(TASKS).sort());
  });

  for (const [role, task] of Object.entries(TASKS)) {
    test(`meridian:${role} does its main task`, () => withPage(role, {}, (page) => task(as(role), page)));
  }

  test('on a phone, a stopper for production needs two taps from the first page, and reaches a child with its own switch', () =>
    withPage('night', PHONE, async (page) => {
      await page.getByLabel('Find any flag').fill('home');
      await page.getByRole('link', { name: 'Disable shop/home in prod' }).tap();
      await stop(page, 'home');

      await go(page, 'flags?app=shop&env=prod&flag=pinned&do=off');
      await press(page, 'Change it in prod-eu, too');
      await page.getByText('Replaces the override').waitFor();
      await page.getByLabel('Reason').focus();
      await stop(page, 'pinned');
      assert.equal(await flagOf('pinned', 'prod-eu'), 'false');
    }));

  test('a stopper who also edits flags disables at once, and enables after approval', () =>
    withPage('both', {}, async (page) => {
      await go(page, 'flags?app=shop&env=prod&flag=both');
      await press(page, 'Disable in prod…');
      await stop(page, 'both');
      await press(page, 'Enable in prod…');
      await page.getByRole('button', { name: 'Propose for approval' }).waitFor();
      assert.equal(await page.getByRole('button', { name: /without approval/ }).count(), 0);
    }));
}
