// Takes the pictures in docs/pictures from the console of a real member: node pictures.mjs PATH_TO_MERIDIAN

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

import { Browser, settled } from './tests/browser.mjs';
import { Member } from './tests/member.mjs';

const path = (relative) => fileURLToPath(new URL(relative, import.meta.url));

/** Runs the commands of the tutorial until its change waits for approval. */
async function followTutorial(member) {
  const text = readFileSync(path('../docs/tutorial.md'), 'utf8');
  const lines = text.slice(0, text.indexOf('$ meridian --as bob change plan')).split('\n');
  for (const [number, line] of lines.entries()) {
    if (!/^\$ .*meridian /.test(line)) continue;
    const command = line.slice(2).replace(/\bmeridian /, '"$0" --tenant tutorial ');
    const { status, stderr } = await member.shell(command);
    if (status !== 0 && !lines[number + 1].startsWith('Error')) throw new Error(`${line}: ${stderr}`);
  }
}

/** Starts the program of the tutorial, so that the change affects a live instance. */
async function startExample(member) {
  const env = { ...process.env, MERIDIAN_ENDPOINTS: member.url, MERIDIAN_TENANT: 'tutorial', PYTHONPATH: 'src' };
  const child = spawn('python3', ['-B', 'examples/shop.py'], { cwd: path('../client/python'), env, stdio: ['ignore', 'pipe', 'inherit'] });
  await Promise.race([once(child.stdout, 'data'), once(child, 'exit')]);
  return child;
}

/** `shows` is a text that appears last. */
const PICTURES = [
  { name: 'document', address: 'documents?app=checkout&doc=limits&env=prod', shows: 'max_items', height: 480 },
  { name: 'change', address: 'changes?tenant=tutorial&waiting=sale', shows: 'prod-eu', height: 500 },
];

const [program] = process.argv.slice(2);
if (!program) throw new Error('usage: node pictures.mjs PATH_TO_MERIDIAN');
const member = await Member.start(program, path('dist'));
const browser = await Browser.start();
let example;
try {
  await member.cli(['--as', 'ann', 'apply', '-f', path('../client/examples/shop')]);
  await followTutorial(member);
  example = await startExample(member);
  for (const { name, address, shows, height } of PICTURES) {
    const person = await browser.person({ viewport: { width: 1200, height }, timezoneId: 'UTC' });
    const page = await person.open(member.url, address);
    await page.locator('main').getByText(shows).first().waitFor();
    await settled(page);
    await page.screenshot({ path: path(`../docs/pictures/${name}.png`) });
    await person.leave();
  }
} finally {
  example?.kill();
  await Promise.all([browser.stop(), member.remove()]);
}
