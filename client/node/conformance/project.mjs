/** A project in a folder of its own, in which the examples of the manual run with real packages. */

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const PAGE = new URL('../../../docs/clients/node.md', import.meta.url);
const PATIENCE = Number(process.env.CONFORMANCE_PATIENCE ?? 1);

export class Project {
  /** @param {string | undefined} folder */
  constructor(folder) {
    assert.ok(folder, 'the first argument is an empty folder');
    this.folder = folder;
    this.write('package.json', '{"private": true}');
  }

  /**
   * @param {string} name
   * @param {string} text
   */
  write(name, text) {
    writeFileSync(join(this.folder, name), text);
  }

  /** @param {string[]} packages */
  install(packages) {
    this.run('npm', 'install', '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline', ...packages);
  }

  /**
   * Fails with the output if the program fails.
   * @param {string} program
   * @param {string[]} given
   */
  run(program, ...given) {
    return execFileSync(program, given, { cwd: this.folder, encoding: 'utf8', stdio: 'pipe' }).trim();
  }

  /**
   * Starts a script, which ends with this process at the latest.
   * @param {string} name
   * @param {Record<string, string>} [variables]
   */
  start(name, variables) {
    const child = spawn(process.execPath, [name], { cwd: this.folder, env: { ...process.env, ...variables } });
    process.once('exit', () => child.kill('SIGKILL'));
    const started = { child, output: '' };
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (part) => {
        started.output += part;
        process.stderr.write(part);
      });
    }
    return started;
  }
}

/**
 * The first example below a heading of the manual's page.
 * @param {string} heading
 */
export function example(heading) {
  const [, section = ''] = readFileSync(PAGE, 'utf8').split(`\n## ${heading}\n`);
  const [, code] = /```js\n(.*?)```/s.exec(section) ?? [];
  assert.ok(code, `the page has no example below '${heading}'`);
  return code;
}

/**
 * @param {string} what
 * @param {() => unknown} check
 */
export async function eventually(what, check) {
  const deadline = performance.now() + 15_000 * PATIENCE;
  while (!(await check())) {
    assert.ok(performance.now() < deadline, `not in time: ${what}`);
    await sleep(50);
  }
}
