// Prints the figures of the console with their targets: node tests/measure.mjs PATH_TO_MERIDIAN. Use a release build on an idle
// machine; it takes about three minutes. Times are medians of five runs unless the line says otherwise. The exit code is 1 if a
// target was missed or not measured.

import { SCREENS } from './addresses.mjs';
import { go, settled, violations } from './browser.mjs';
import { context, DIST, NO_WRITES } from './context.mjs';
import { sizes } from './files.mjs';
import { Member } from './member.mjs';
import { Proxy } from './proxy.mjs';

const RUNS = 5;
const KEYS = 100_000;
/** Settings of two values each. */
const VALUES = 10_000;
/** Values of one long document. */
const DOCUMENT_VALUES = 10_500;
/** Operations in one transaction, and transactions that are on their way at the same time. */
const MANY = { operations: 5_000, concurrent: 4 };
const PASSWORD = 'correct horse battery';

const sorted = (values) => values.toSorted((a, b) => a - b);
const median = (values) => sorted(values)[Math.floor(values.length / 2)];
const percentile95 = (values) => sorted(values)[Math.floor(values.length * 0.95)];
const text = (value, unit) => `${Number.isInteger(value) || value >= 10 ? Math.round(value) : value.toFixed(1)} ${unit}`.trim();

function report(figure, value, unit, target) {
  if (value > target) process.exitCode = 1;
  console.log(`| ${figure} | ${text(value, unit)} | ${text(target, unit)} | ${value <= target ? 'met' : 'MISSED'} |`);
}

async function repeat(measure) {
  const values = [];
  for (let run = 0; run < RUNS; run += 1) values.push(await measure(run));
  return median(values);
}

/** The milliseconds from `begin` until `shown` is resolved. */
async function until(shown, begin) {
  const start = performance.now();
  const [end] = await Promise.all([shown.then(() => performance.now()), begin()]);
  return end - start;
}

function files() {
  for (const [figure, value, target] of sizes()) report(figure, value, 'KiB', target);
}

async function firstLoad({ browser, member }) {
  const loads = [];
  for (let run = 0; run < RUNS; run += 1) {
    // Each person has an empty cache.
    const person = await browser.person();
    const page = await person.open(member.url, 'cluster');
    await page.getByText('Healthy', { exact: true }).waitFor();
    loads.push(
      await page.evaluate(() => ({
        paint: performance.getEntriesByName('first-contentful-paint')[0]?.startTime ?? performance.now(),
        usable: performance.now(),
      })),
    );
    await person.leave();
  }
  report('first content', median(loads.map((load) => load.paint)), 'ms', 500);
  report('the first screen shows its data', median(loads.map((load) => load.usable)), 'ms', 1_000);
}

/** The milliseconds until an element exists after the address has changed. */
function change(page, address, selector) {
  return page.evaluate(
    async ([hash, wanted]) => {
      const start = performance.now();
      location.hash = hash;
      while (!document.querySelector(wanted)) await new Promise((done) => requestAnimationFrame(done));
      return performance.now() - start;
    },
    [`#/${address}`, selector],
  );
}

/** Scrolls for 300 frames and returns their times. Runs in the page. */
async function scroll() {
  const list = document.querySelector('[role=listbox]');
  const times = [];
  let last = performance.now();
  for (let step = 0; step < 300; step += 1) {
    list.scrollTop += 1_000;
    await new Promise((done) => requestAnimationFrame(done));
    times.push(performance.now() - last);
    last = performance.now();
  }
  return times;
}

async function longList({ browser, member }) {
  await member.putMany(Array.from({ length: KEYS }, (_, place) => `/many/${String(place).padStart(6, '0')}`), MANY);
  const person = await browser.person();
  const page = await person.open(member.url, 'cluster');
  const next = async () => {
    await go(page, 'tenants');
    return change(page, 'cluster', 'code[data-command="meridian status"]');
  };
  await next();
  report('change to a screen that was open before', await repeat(next), 'ms', 100);
  const rows = async () => {
    await go(page, 'tenants');
    return change(page, 'keys?prefix=/many/', '[role=option] .name');
  };
  report(`first rows of ${KEYS.toLocaleString('en')} keys`, await repeat(rows), 'ms', 300);
  report('frame while scrolling through them, 95th percentile', percentile95(await page.evaluate(scroll)), 'ms', 32);
  report('elements in the list', await page.locator('[role=listbox] *').count(), '', 200);
  await page.getByRole('listbox').evaluate((list) => list.scrollTo(0, list.scrollHeight));
  await page.getByRole('option', { name: String(KEYS - 1).padStart(6, '0') }).waitFor();
  const session = await person.context.newCDPSession(page);
  await session.send('HeapProfiler.collectGarbage');
  const { usedSize } = await session.send('Runtime.getHeapUsage');
  report('memory of the page with all of them', usedSize / 2 ** 20, 'MiB', 60);
  await person.leave();
}

/** From the last typed letter to the result, beside the keys of `longList`. */
async function search({ browser, member }) {
  const edits = Array.from({ length: VALUES / 500 }, (_, place) => {
    const values = Array.from({ length: 500 }, (_, number) => [`setting_${place}_${number}`, { limit: number, note: `note ${number}` }]);
    return { set_content: { layer: { application: 'storefront', document: `large-${place}`, place: 'defaults' }, document: Object.fromEntries(values) } };
  });
  await member.post('/v1/changes', { edits, reason: 'measure', break_glass: true });
  const person = await browser.person();
  const page = await person.open(member.url);
  await page.keyboard.press('Control+k');
  const field = page.getByRole('combobox', { name: 'Find' });
  const find = (typed, found) => until(page.getByRole('option', { name: found }).first().waitFor(), () => field.fill(typed));
  report(`a value among ${(2 * VALUES).toLocaleString('en')} is found after`, await repeat((run) => find(`limit setting_${run}_7`, `setting_${run}_7/limit`)), 'ms', 500);
  report('the same with a typing error', await repeat((run) => find(`settnig_${run}_8`, `setting_${run}_8/limit`)), 'ms', 500);
  report(`a key among ${KEYS.toLocaleString('en')} is found after`, await repeat((run) => find(`many 09000${run}`, `/many/09000${run}`)), 'ms', 500);
  await person.leave();
}

/** From the choice of a document to its first values. */
async function longDocument({ browser, member }) {
  const values = Object.fromEntries(Array.from({ length: DOCUMENT_VALUES }, (_, place) => [`setting_${place}`, place]));
  const edits = [{ set_content: { layer: { application: 'storefront', document: 'long', place: 'defaults' }, document: values } }];
  await member.post('/v1/changes', { edits, reason: 'measure', break_glass: true });
  const person = await browser.person();
  const page = await person.open(member.url);
  const open = async () => {
    await go(page, 'documents');
    return change(page, 'documents?app=storefront&doc=long', 'tr.leaf');
  };
  report(`a document of ${DOCUMENT_VALUES.toLocaleString('en')} values is shown after`, await repeat(open), 'ms', 1_000);
  await person.leave();
}

/** Writes 1,000 keys per second until `isOver` says so. */
async function load(member, isOver) {
  for (let batch = 0; !isOver(); batch += 1) {
    const pause = new Promise((done) => setTimeout(done, 100));
    await member.putMany(Array.from({ length: 100 }, (_, place) => `/load/${batch % 10}/${place}`));
    await pause;
  }
}

async function liveData({ browser, member }) {
  const person = await browser.person();
  const page = await person.open(member.url, 'keys?prefix=/new/');
  const appears = (name) => until(page.getByRole('option', { name }).waitFor(), () => member.put(`/new/${name}`, 'x'));
  // The page follows the keys from the first one on.
  await appears('first');
  report('a key that is written elsewhere appears after', await repeat((run) => appears(`idle-${run}`)), 'ms', 1_000);
  let isOver = false;
  const writes = load(member, () => isOver);
  // Until the end of the measurement nobody waits for it.
  writes.catch(() => {});
  try {
    report('the same while 1,000 keys per second are written', await repeat((run) => appears(`busy-${run}`)), 'ms', 1_000);
  } finally {
    isOver = true;
    await writes;
  }
  await person.leave();
}

async function connections({ browser, member }) {
  const proxy = await Proxy.start(member);
  try {
    await interruptions(browser, member, proxy);
  } finally {
    await proxy.stop();
  }
}

async function interruptions(browser, member, proxy) {
  const person = await browser.person();
  const pages = [];
  for (let count = 0; count < 8; count += 1) pages.push(await person.open(proxy.url, 'keys'));
  report('event streams of eight pages', proxy.streams, '', 1);
  const [page, ...others] = pages;
  for (const other of others) await person.close(other);

  const lost = async () => {
    const time = await until(page.getByText('Connection lost').waitFor(), async () => proxy.cut());
    proxy.mend();
    await page.getByText('Connection lost').waitFor({ state: 'detached' });
    return time;
  };
  report('a lost connection is reported after', await repeat(lost), 'ms', 3_000);

  const overview = await (await fetch(`${member.url}/v1/cluster`)).json();
  const halted = async () => {
    const time = await until(page.getByText('No writes').waitFor(), async () => {
      proxy.answer = (_method, url) =>
        url === '/v1/cluster' ? { status: 200, body: { ...overview, verdict: NO_WRITES } } : undefined;
      // The event stream begins again, as after an election.
      proxy.cut();
      proxy.mend();
    });
    proxy.answer = () => undefined;
    await page.getByText('No writes').waitFor({ state: 'detached' });
    return time;
  };
  report('a cluster that accepts no writes is reported after', await repeat(halted), 'ms', 3_000);
  await person.leave();
}

/** Ends the leader of three members while a page of another one is open. */
async function leaderLoss({ browser, program }) {
  const cluster = await Member.start(program, DIST, undefined, {}, 3);
  try {
    const { members, leader_id: leader } = await (await fetch(`${cluster.url}/v1/cluster`)).json();
    const follower = members.find((one) => one.id !== leader);
    const person = await browser.person();
    const page = await person.open(follower.client_urls[0], 'cluster');
    await page.getByText('Healthy', { exact: true }).waitFor();
    const isReported = page.getByText(/No writes|no answer/).first().waitFor();
    const time = await until(isReported, async () => cluster.kill(members.find((one) => one.id === leader).name));
    report('a killed leader is reported after (one run)', time, 'ms', 3_000);
    await page.getByText('At risk', { exact: true }).waitFor();
    await person.leave();
  } finally {
    await cluster.remove();
  }
}

async function editor({ browser, member }) {
  const person = await browser.person();
  const page = await person.open(member.url, 'documents?app=checkout&doc=limits&env=staging&view=edit');
  const content = page.locator('.cm-content');
  const marks = page.locator('.marks', { hasText: '/max_items' });
  const replace = async (written) => {
    await content.click();
    await page.keyboard.press('Control+a');
    await page.keyboard.insertText(written);
  };
  const mark = async () => {
    await replace('max_items: 5\n');
    await marks.waitFor({ state: 'detached' });
    return until(marks.waitFor(), () => replace('max_items: 1000\n'));
  };
  report('a violation of the schema is marked after', await repeat(mark), 'ms', 1_000);
  await person.leave();
}

async function accessibility({ browser, member }) {
  const person = await browser.person();
  const page = await person.open(member.url);
  const found = [];
  for (const screen of SCREENS) {
    await go(page, screen);
    found.push(...(await violations(page)));
  }
  report(`violations of WCAG 2.2 AA on ${SCREENS.length} screens, found by axe`, found.length, '', 0);
  report('errors, violations of the policy, and requests to other hosts on them', person.faults.length, '', 0);
  await person.context.close();
}

/** The last one, because authentication stays on. */
async function revocation({ browser, member }) {
  for (let run = 0; run < RUNS; run += 1) {
    const name = `user-${run}`;
    await member.post('/v1/access/user/create', { name, password: PASSWORD });
    await member.post('/v1/access/bind', { subject: { kind: 'SUBJECT_KIND_USER', name }, assignment: { role: 'meridian:reader' } });
  }
  await member.cli(['auth', 'enable'], { input: PASSWORD });
  const { token } = await member.post('/v3/auth/authenticate', { name: 'root', password: PASSWORD });
  const root = { Authorization: `Bearer ${token}` };
  const empties = async (run) => {
    const person = await browser.person();
    const page = await person.open(member.url, 'keys');
    await page.getByLabel('Name').fill(`user-${run}`);
    await page.getByLabel('Password').fill(PASSWORD);
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'Sign out' }).waitFor();
    await settled(page);
    const isEmpty = page.getByRole('heading', { name: 'Sign in' }).waitFor();
    const time = await until(isEmpty, () => member.post('/v1/access/user/disable', { name: `user-${run}` }, root));
    await person.leave();
    return time;
  };
  report('the page of a disabled user is empty after', await repeat(empties), 'ms', 2_000);
}

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
try {
  await context.start({ MERIDIAN_MAX_TXN_OPS: String(MANY.operations) });
  console.log('| figure | measured | target | |\n|---|---|---|---|');
  for (const measure of [files, firstLoad, longList, search, longDocument, liveData, connections, leaderLoss, editor, accessibility, revocation]) {
    try {
      await measure(context);
    } catch (error) {
      // The other figures are still worth knowing. Pages that are left would slow them down.
      console.log(`| ${measure.name} | not measured: ${String(error).split('\n')[0]} | | |`);
      process.exitCode = 1;
      for (const left of context.browser.chromium.contexts()) await left.close();
    }
  }
} finally {
  await context.stop();
}
// Connections that are kept open must not delay the end.
process.exit();
