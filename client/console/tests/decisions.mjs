// A decision covers what its page has displayed, whatever others do meanwhile.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';

import { go } from './browser.mjs';
import { context, visitor } from './context.mjs';

export function decisions() {
  let member;
  const visit = visitor(() => member);
  const cli = (line) => member.cli(line.split(' '));
  before(async () => {
    member = await context.startEmptyShop();
  });
  after(() => member?.remove());

  const propose = (id, environment, value) => cli(`--as ann change create ${id} --set shop/${id}@environment/${environment}#/max=${value} -m ${id}`);
  const planOf = async (id) => (await fetch(`${member.url}/v1/waiting/${id}`)).json();
  const button = (page, name) => page.getByRole('button', { name, exact: true });
  const layout = (page) => page.locator('main header button').evaluateAll((all) => all.map((one) => `${one.textContent} ${one.getBoundingClientRect().x}`));

  test('a click on a row that has moved under the pointer decides nothing', async () => {
    const page = await visit.open();
    for (const screen of ['home', 'changes']) {
      const [wanted, newer] = [`${screen}-sale`, `${screen}-move`];
      await propose(wanted, 'prod', 70);
      await go(page, screen);
      const { x, y, width, height } = await page.getByRole('link', { name: `Review ${wanted}` }).boundingBox();
      await propose(newer, 'prod', 700);
      await page.getByRole('link', { name: `Review ${newer}` }).waitFor();
      assert.equal(await page.getByRole('button', { name: /^(Approve|Apply|Decline)/ }).count(), 0);

      await page.mouse.click(x + width / 2, y + height / 2);
      await page.getByRole('heading', { name: newer, level: 1 }).waitFor();
      for (const id of [wanted, newer]) {
        assert.deepEqual((await planOf(id)).approvals, []);
        await cli(`--as ann change withdraw ${id}`);
      }
    }
    await visit.close(page);
  });

  test('the buttons of a change keep their places, and wait until its replacement was read', async () => {
    await propose('replaced', 'prod', 70);
    const page = await visit.open('changes?waiting=replaced');
    const places = await layout(page);
    await cli('--as bob change approve replaced --yes');
    await button(page, 'Apply').and(page.locator(':enabled')).waitFor();
    assert.deepEqual(await layout(page), places);

    await propose('replaced', 'prod', 700);
    await cli('--as bob change approve replaced --yes');
    await page.getByText('Read it again').waitFor();
    assert.deepEqual(await layout(page), places);
    assert.equal(await page.locator('main header button:enabled').count(), 0);
    for (const key of ['a', 'x']) await page.keyboard.press(key);

    await button(page, 'I have read it').click();
    await button(page, 'Apply').click();
    await page.waitForURL(/applied=/);
    assert.equal(await cli('config get shop/replaced /max --env prod'), '700\n');
    await visit.close(page);
  });

  test('a page that has not heard of a replacement neither approves, applies, rolls out nor withdraws it', async () => {
    const page = await visit.open();
    for (const [place, names] of [['Approve'], ['Apply'], ['Roll out…', 'Start'], ['Withdraw']].entries()) {
      const id = `unseen-${place}`;
      await propose(id, 'staging', 70);
      await go(page, `changes?waiting=${id}`);
      for (const name of names.slice(0, -1)) await button(page, name).click();

      // The author is faster than the first request of the click.
      await page.evaluate(() => {
        globalThis.isClicked = false;
        addEventListener('click', () => (globalThis.isClicked = true), { capture: true, once: true });
      });
      let replaced;
      await page.route(/\/v1\/(waiting\/|rollouts$)/, async (route) => {
        if (await page.evaluate(() => globalThis.isClicked)) await (replaced ??= propose(id, 'staging', 700));
        await route.continue().catch(() => {});
      });
      await button(page, names.at(-1)).click();
      await page.locator('.problem').waitFor();
      await page.unrouteAll({ behavior: 'wait' });

      assert.deepEqual((await planOf(id)).approvals, [], id);
      await assert.rejects(cli(`config get shop/${id} --env staging`));
      await assert.rejects(cli(`rollout show ${id}`));
      await cli(`--as ann change withdraw ${id}`);
    }
    await visit.close(page);
  });

  test('a rollout is resumed only in the state that the dialog has displayed', async () => {
    await cli('config set shop/gradual /max 1 --env staging');
    await propose('gradual', 'staging', 70);
    for (const line of ['rollout start gradual --plan canary', 'rollout pause gradual']) await cli(line);
    const page = await visit.open('rollouts?change=gradual');
    const dialog = page.getByRole('dialog');
    await button(page, 'Resume…').click();
    await dialog.getByText(/It is paused, step 1 of/).waitFor();
    for (const line of ['rollout resume gradual', 'rollout pause gradual']) await cli(line);
    await dialog.getByText('The rollout has changed meanwhile').waitFor();
    assert.ok(await button(dialog, 'Resume').isDisabled());

    await button(dialog, 'Cancel').click();
    await page.reload();
    await button(page, 'Resume…').click();
    await button(dialog, 'Resume').click();
    await page.getByText(/^running, step 1/).waitFor();
    await visit.close(page);
  });
}
