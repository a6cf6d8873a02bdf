// A real member, started with `meridian dev` on ports of its own, and the command line for it.

import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const START_MS_MAX = 120_000;
/** Another program can take the ports before the member does. */
const ATTEMPTS = 3;

/** The processes of this program. They end with it, also after a failure or an interruption. */
const processes = new Set();
process.once('exit', () => {
  for (const one of processes) one.kill();
});

function start(program, words, options) {
  const child = spawn(program, words, options);
  processes.add(child);
  const ended = new Promise((done) => {
    child.once('close', done);
    child.once('error', done);
  });
  void ended.then(() => processes.delete(child));
  return { child, ended };
}

/** Runs a program to its end. Returns its exit code and what it printed. */
async function run(program, words, { input = '', env = {} }) {
  const { child, ended } = start(program, words, { env: { ...process.env, ...env }, stdio: 'pipe' });
  const printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr']) child[name].setEncoding('utf8').on('data', (text) => (printed[name] += text));
  // The program may end without reading its input.
  child.stdin.on('error', () => {});
  child.stdin.end(input);
  await ended;
  return { status: child.exitCode, ...printed };
}

const base64 = (value) => Buffer.from(value).toString('base64');

async function listen(port) {
  const server = createServer();
  await new Promise((done, failed) => server.once('error', failed).listen(port, '127.0.0.1', done));
  return server;
}

/** A port that is free, and so is the next one. */
export async function freePort() {
  for (;;) {
    const first = await listen(0);
    const { port } = first.address();
    const second = await listen(port + 1).catch(() => undefined);
    for (const server of [first, second]) await new Promise((done) => (server ? server.close(done) : done()));
    if (second) return port;
  }
}

export class Member {
  /**
   * Starts a member that serves the console in a folder. `settings` are additional variables. With several `nodes`, it is the first
   * member of a local cluster, and the others stop with it. `nodes` can also be `global`, for the regions of `meridian dev --global`.
   */
  static async start(program, consoleDir, port, settings = {}, nodes = 1) {
    const member = new Member();
    member.settings = settings;
    member.nodes = nodes;
    member.program = program;
    member.directory = mkdtempSync(join(tmpdir(), 'meridian-console-'));
    for (let attempt = 1; ; attempt += 1) {
      member.port = port ?? (await freePort());
      member.url = `http://127.0.0.1:${member.port}`;
      try {
        await member.run(consoleDir);
        return member;
      } catch (error) {
        if (port || attempt === ATTEMPTS) throw error;
      }
    }
  }

  /** Starts the process, also again after `stop`. */
  async run(consoleDir) {
    const members = this.nodes === 'global' ? ['--global'] : ['--nodes', String(this.nodes), '--data-dir', join(this.directory, 'data')];
    const flags = ['dev', '--port', String(this.port), ...members];
    // A new member writes the first file of its log before it is ready.
    const env = { ...process.env, MERIDIAN_CONSOLE_DIR: consoleDir, MERIDIAN_WAL_SEGMENT_BYTES: String(4 << 20), ...this.settings };
    const { child, ended } = start(this.program, flags, { env, stdio: ['ignore', 'pipe', 'inherit'] });
    this.process = child;
    this.ended = ended;
    // Its own output, because another program could answer at the port.
    let text = '';
    const isReady = new Promise((done) => {
      child.stdout.setEncoding('utf8').on('data', (more) => {
        text = (text + more).slice(-10_000);
        // The line after the table of the members.
        if (text.includes('Ctrl-C stops')) done(true);
      });
    });
    let timer;
    const tooLate = new Promise((done) => (timer = setTimeout(done, START_MS_MAX)));
    const outcome = await Promise.race([isReady, ended, tooLate]);
    clearTimeout(timer);
    if (outcome === true) {
      const rows = text.matchAll(/^ *(m\d) +http\S+ +http\S+ +(\d+)/gm);
      this.processes = new Map(Array.from(rows, ([, name, id]) => [name, Number(id)]));
      return;
    }
    await this.stop();
    throw new Error('the member did not start');
  }

  /** Runs a command and returns its output. */
  async cli(words, { input, env } = {}) {
    const { status, stdout, stderr } = await run(this.program, words, { input, env: { MERIDIAN_ENDPOINTS: this.url, ...env } });
    if (status !== 0) throw new Error(`meridian ${words.join(' ')}: ${stderr}`);
    return stdout;
  }

  /** Runs a command line as a shell would. Returns its exit code and its errors. */
  shell(line, env = {}) {
    return run('sh', ['-c', line.replace(/^meridian/, '"$0"'), this.program], { env: { MERIDIAN_ENDPOINTS: this.url, ...env } });
  }

  /** Sends a request with a JSON body, and returns the answer. */
  async post(path, body, headers = {}) {
    const response = await fetch(`${this.url}${path}`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json', ...headers },
      body: JSON.stringify(body),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`POST ${path}: ${text}`);
    return JSON.parse(text);
  }

  /** Writes a key. Key and value are texts or bytes. */
  put(key, value) {
    return this.post('/v3/kv/put', { key: base64(key), value: base64(value) });
  }

  /** Writes keys with the value `value`, in transactions of which several are on their way at the same time. */
  async putMany(names, { operations = 100, concurrent = 4 } = {}) {
    const value = base64('value');
    let next = 0;
    const worker = async () => {
      while (next < names.length) {
        const some = names.slice(next, next + operations);
        next += operations;
        await this.post('/v3/kv/txn', { success: some.map((name) => ({ request_put: { key: base64(name), value } })) });
      }
    };
    await Promise.all(Array.from({ length: concurrent }, worker));
  }

  /** Ends a member of the local cluster, as a failure would. */
  kill(name) {
    process.kill(this.processes.get(name), 'SIGKILL');
  }

  async stop() {
    this.process.kill();
    await this.ended;
  }

  async remove() {
    await this.stop();
    rmSync(this.directory, { recursive: true, force: true });
  }
}
