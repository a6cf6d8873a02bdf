// What all tests share: a browser, and members with the example of a shop in which authentication is off.

import { after, before, describe } from 'node:test';
import { fileURLToPath } from 'node:url';

import { Browser, go } from './browser.mjs';
import { Member } from './member.mjs';

const folder = (path) => fileURLToPath(new URL(path, import.meta.url));

/** `MERIDIAN_CONSOLE_DIR` selects another build than the committed one. */
export const DIST = process.env.MERIDIAN_CONSOLE_DIR ?? folder('../dist');
export const SHOP = folder('../../examples/shop');

/** Options for changes of the protected environments of the shop. */
export const UNAPPROVED = ['--break-glass', '-m', 'test'];

/** The verdict with which a proxy imitates a lost leader. */
export const NO_WRITES = { health: 'CLUSTER_HEALTH_NO_WRITES', cause: 'there is no leader', next_step: '' };

/** Members accept requests of 1.5 MiB unless they are told otherwise. */
const LARGE = { MERIDIAN_MAX_REQUEST_BYTES: String(6 << 20) };

class Context {
  /** `settings` are additional variables of the member. */
  async start(settings = {}) {
    [this.program] = process.argv.slice(2);
    if (!this.program) throw new Error('the path of the program `meridian` is missing');
    this.browser = await Browser.start();
    this.member = await this.startShop(settings);
  }

  /** Starts a member with the example. */
  async startShop(settings = {}) {
    const member = await Member.start(this.program, DIST, undefined, { ...LARGE, ...settings });
    await member.cli(['apply', '-f', SHOP]);
    await member.cli(['kv', 'put', '/app/greeting', 'hello']);
    await member.cli(['secret', 'put', 'storefront/mail', '--env', 'staging'], { input: 'example' });
    const flag = '{"variants":{"on":true,"off":false},"default":"off","off":"off"}';
    await member.cli(['config', 'set', 'checkout/flags', '/flags/basket', flag, ...UNAPPROVED]);
    const split = '{"variants":{"on":true,"off":false},"default":"off","rules":[{"name":"test","split":[["off",50],["on",50]]}]}';
    await member.cli(['config', 'set', 'storefront/flags', '/flags/colour', split, '--env', 'staging']);
    return member;
  }

  /** Starts a member with an empty application `shop`, and the environments `staging` and `prod`, which needs an approval. */
  async startEmptyShop() {
    const member = await Member.start(this.program, DIST);
    for (const line of ['app create shop', 'env create staging', 'env create prod --approvals 1']) await member.cli(line.split(' '));
    return member;
  }

  async stop() {
    await Promise.all([this.browser?.stop(), this.member?.remove()]);
  }
}

export const context = new Context();

/** Tests that run one after the other, while those of other topics run. */
export const topic = (name, tests) => describe(name, { concurrency: 1 }, tests);

/** Pages of a member that wait for the next test. */
const LEFT_MAX = 2;

/** A person who looks at a member in all tests of a suite. A new page costs a second, so tests continue with those of others. */
export function visitor(memberOf = () => context.member) {
  let person;
  let left = [];
  before(async () => {
    person = await context.browser.person();
  });
  after(() => person.leave());

  return {
    /** Opens an address of the member, or of a proxy in front of one. */
    async open(address = '', { url } = memberOf()) {
      const page = left.find((one) => one.url().startsWith(`${url}/`));
      if (!page) return person.open(url, address);
      left = left.filter((one) => one !== page);
      await go(page, address);
      return page;
    },

    /** Ends the use of a page, which must have had no faults. The next test finds no dialogs and no typed text. */
    async close(page) {
      const { origin } = new URL(page.url());
      if (left.filter((one) => one.url().startsWith(`${origin}/`)).length >= LEFT_MAX) return person.close(page);
      person.check(page);
      await go(page, 'tenants');
      await page.evaluate(() => sessionStorage.clear());
      left.push(page);
    },

    /** Closes the pages of a server that ends before the visitor leaves. */
    async forget(url) {
      const gone = left.filter((one) => one.url().startsWith(`${url}/`));
      left = left.filter((one) => !gone.includes(one));
      for (const page of gone) await person.close(page);
    },
  };
}
