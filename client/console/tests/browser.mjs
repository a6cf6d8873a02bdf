// Headless Chromium. Each page is checked: no errors, no violations of the policy, no requests to other hosts.

import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

import { chromium } from 'playwright-core';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const STANDARDS = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa'];

export class Browser {
  static async start() {
    const browser = new Browser();
    // The complete browser also draws a window for each person, in a process of its own.
    const executablePath = process.env.CHROMIUM ?? '/usr/bin/chromium-headless-shell';
    // With isolated sites, Chromium starts a spare process for each page.
    browser.chromium = await chromium.launch({ executablePath, args: ['--no-sandbox', '--disable-site-isolation-trials'] });
    return browser;
  }

  /** A person with a browser of their own. */
  async person(options = {}) {
    const settings = { reducedMotion: 'reduce', viewport: { width: 1280, height: 800 }, ...options };
    return new Person(await this.chromium.newContext(settings));
  }

  stop() {
    return this.chromium.close();
  }
}

/** The tests also run on busy machines. */
const WAIT_MS_MAX = 60_000;

export class Person {
  /** What went wrong on each page. */
  #faults = new Map();

  constructor(context) {
    this.context = context;
    context.setDefaultTimeout(WAIT_MS_MAX);
    context.on('page', (page) => this.#observe(page));
  }

  #observe(page) {
    const faults = [];
    this.#faults.set(page, faults);
    page.on('pageerror', (error) => faults.push(`error: ${error.stack}`));
    page.on('dialog', (dialog) => {
      faults.push(`dialog: ${dialog.message()}`);
      void dialog.dismiss();
    });
    page.on('console', (message) => {
      // The browser reports every response with an error status, also those that the page expects.
      const isExpected = message.text().startsWith('Failed to load resource');
      if (message.type() === 'error' && !isExpected) faults.push(`console: ${message.text()}`);
    });
    page.on('request', (request) => {
      const { protocol, hostname } = new URL(request.url());
      if (protocol !== 'data:' && protocol !== 'blob:' && hostname !== '127.0.0.1') faults.push(`request to ${request.url()}`);
    });
  }

  /** Opens an address of the console, and waits until its data is there. */
  async open(url, address = '') {
    const page = await this.context.newPage();
    await page.goto(`${url}/ui/#/${address}`);
    await settled(page);
    return page;
  }

  /** Opens an address of a member with authentication. */
  async signIn(url, name, password, address = '') {
    const page = await this.open(url, address);
    await page.getByLabel('Name').fill(name);
    await page.getByLabel('Password').fill(password);
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'Sign out', includeHidden: true }).waitFor({ state: 'attached' });
    await settled(page);
    return page;
  }

  /** The faults of all pages that are not closed. */
  get faults() {
    return [...this.#faults.values()].flat();
  }

  /** A page must have had no faults. */
  check(page) {
    assert.deepEqual(this.#faults.get(page), []);
  }

  /** Closes a page, which must have had no faults. */
  async close(page) {
    await page.close();
    const faults = this.#faults.get(page);
    this.#faults.delete(page);
    assert.deepEqual(faults, []);
  }

  async leave() {
    await this.context.close();
    assert.deepEqual(this.faults, []);
  }
}

/** Waits until the screen shows the data that belongs to its address. */
export async function settled(page) {
  await page.waitForFunction(() => {
    const main = document.querySelector('main');
    return main?.querySelector('h1') && main.getAttribute('aria-busy') !== 'true' && !document.querySelector('.loading');
  });
}

/** The result of the change that a dialog has made. */
export const lastChange = (page) => page.getByRole('region', { name: 'Your last change' });

/** The form in which the rules of a flag are edited, on its page. */
export const ruleForm = (page) => page.getByRole('region', { name: /^Rules in / });

/** Reads again and again until the result is right. Returns the last result. */
export async function eventually(read, isRight) {
  const end = Date.now() + WAIT_MS_MAX;
  for (;;) {
    const result = await read();
    if (isRight(result) || Date.now() > end) return result;
    await new Promise((done) => setTimeout(done, 100));
  }
}

/** Goes to another address of the console in the same page. */
export async function go(page, address) {
  await page.evaluate(async (hash) => {
    const before = location.hash;
    const changed = new Promise((done) => addEventListener('hashchange', done, { once: true }));
    location.hash = hash;
    if (location.hash !== before) await changed;
    // The page has reacted in the next task.
    await new Promise((done) => setTimeout(done));
  }, `#/${address}`);
  await settled(page);
}

/**
 * The accessibility violations of a page, except for parts that were tested before. Of a page with a dialog, only the dialog is tested:
 * nothing else can be used.
 */
export async function violations(page, tested = []) {
  if (await page.evaluate(() => !globalThis.axe)) await page.evaluate(AXE);
  const { violations: found } = await page.evaluate(
    ([values, exclude]) => {
      const options = { runOnly: { type: 'tag', values }, resultTypes: ['violations'], preload: false };
      return globalThis.axe.run(document.querySelector('dialog[open]') ?? { exclude }, options);
    },
    [STANDARDS, tested],
  );
  return found.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html.slice(0, 200)).join(' ')}`);
}

/** Presses the tab key until an element with this name has the focus, which must be visible. */
export async function tabTo(page, name) {
  for (let presses = 0; presses < 200; presses += 1) {
    const focus = await page.evaluate(() => {
      const element = document.activeElement;
      if (!element || element === document.body) return undefined;
      // Headings and results have the focus to be read out. The tab key does not stop there.
      if (element.tabIndex < 0 && !element.shadowRoot) return undefined;
      const label = element.labels?.[0]?.textContent ?? '';
      const own = element.tagName === 'SELECT' ? '' : element.textContent;
      const { outlineStyle } = getComputedStyle(element);
      // The editor and lists show the focus in their shadow root or on the active row.
      const isInside = !!element.shadowRoot || element.getAttribute('role') === 'listbox';
      return { name: `${element.getAttribute('aria-label') ?? ''} ${label} ${own}`, isVisible: isInside || outlineStyle !== 'none' };
    });
    if (focus?.name.includes(name)) {
      assert.ok(focus.isVisible, `the focus on ${name} is not visible`);
      return;
    }
    await page.keyboard.press('Tab');
  }
  assert.fail(`the tab key does not reach ${name}`);
}

/** The names and contents in a ZIP archive without compression, found by its central directory. */
function* unpack(archive) {
  const end = archive.length - 22;
  for (let entry = archive.readUInt32LE(end + 16); entry < end; entry += 46 + archive.readUInt16LE(entry + 28)) {
    const nameBytes = archive.readUInt16LE(entry + 28);
    const start = archive.readUInt32LE(entry + 42) + 30 + nameBytes;
    yield [archive.toString('utf8', entry + 46, entry + 46 + nameBytes), archive.subarray(start, start + archive.readUInt32LE(entry + 20))];
  }
}

/** Downloads the export from the list of documents, and unpacks it. */
export async function saveExport(page, directory) {
  await page.getByRole('link', { name: 'Export…' }).click();
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('dialog').getByRole('button', { name: 'Download' }).click()]);
  for (const [name, content] of unpack(readFileSync(await file.path()))) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), content);
  }
}
