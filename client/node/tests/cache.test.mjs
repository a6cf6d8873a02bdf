import assert from 'node:assert/strict';
import { chmod, chown, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { CacheFile } from '../src/live/cache.js';

const require = createRequire(import.meta.url);

test('the private subfolder of a shared folder must not be a link', async (context) => {
  const scratch = await mkdtemp(join(tmpdir(), 'meridian-'));
  context.after(() => rm(scratch, { recursive: true }));
  await chmod(scratch, 0o777);
  await mkdir(join(scratch, 'other'), { mode: 0o700 });
  await symlink('other', join(scratch, `meridian-${process.geteuid?.()}`));
  const entry = { text: '1', revision: 1, readRevision: 1, cluster: 0n, binary: [] };
  await assert.rejects(new CacheFile(scratch, ['shop', 'limits']).write(entry), /is a link/);
  assert.deepEqual(await readdir(join(scratch, 'other')), []);
});

test('two copies of the package in one process share a cache folder', async () => {
  const scratch = await mkdtemp(join(tmpdir(), 'meridian-'));
  try {
    delete require.cache[require.resolve('../src/live/cache.js')];
    const other = require('../src/live/cache.js');
    const entry = { text: '1', revision: 1, readRevision: 1, cluster: 0n, binary: [] };
    const files = [CacheFile, other.CacheFile].map((Copy) => new Copy(join(scratch, 'cache'), ['shop', 'limits']));
    await files[0]?.write(entry);
    for (let round = 0; round < 20; round += 1) await Promise.all(files.map((file) => file.write(entry)));
    assert.deepEqual(await files[1]?.read(), entry);
  } finally {
    await rm(scratch, { recursive: true });
  }
});

test('every damaged byte of a cache file is detected', async () => {
  const scratch = await mkdtemp(join(tmpdir(), 'meridian-'));
  try {
    const folder = join(scratch, 'cache');
    const file = new CacheFile(folder, ['acme', 'checkout', 'limits', 'prod', 'eu']);
    const entry = {
      text: '{"key":"AP8="}',
      revision: 41,
      readRevision: 57,
      cluster: 0x0102030405060708n,
      binary: ['/key'],
    };
    assert.equal(await file.read(), undefined);
    await file.write(entry);
    assert.deepEqual(await file.read(), entry);
    const path = join(folder, (await readdir(folder)).find((name) => name.endsWith('.last')) ?? '');
    if (process.geteuid?.() === 0) {
      // As if another user than root ran the program.
      await chown(folder, 1, 1);
      const { geteuid } = process;
      process.geteuid = () => 2;
      const found = await file.read();
      process.geteuid = geteuid;
      assert.equal(found, undefined);
    }
    const whole = await readFile(path);
    for (let at = 0; at < whole.length; at += 1) {
      const damaged = Buffer.from(whole);
      damaged[at] = (damaged[at] ?? 0) ^ 1;
      for (const content of [damaged, whole.subarray(0, at)]) {
        await writeFile(path, content);
        await assert.rejects(file.read(), `byte ${at}`);
      }
    }
  } finally {
    await rm(scratch, { recursive: true });
  }
});
