/**
 * Imports two random files with the same flags into two environments of a real member, and compares what OFREP answers there with the
 * SDK of their system:
 *
 *     node built/environments.js PATH_TO_MERIDIAN [--rounds 1] [--seed 1]
 *
 * The first file goes to the defaults, which `test` inherits, and the second to `prod`. Importing either again must change nothing.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { parseArgs } from "node:util";

import { SYSTEMS, compare, createCase, type Case } from "./cases.js";
import { toMeridian } from "./context.js";
import { Random } from "./random.js";
import type { System, Values } from "./system.js";

const START_MS_MAX = 120_000;
const DIFFERENCES_SHOWN = 3;
const ENVIRONMENT = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(MERIDIAN|ETCD)_/.test(name)));

interface Member {
  program: string;
  url: string;
}

async function freeUrl(): Promise<string> {
  const probe = createServer().listen(0, "127.0.0.1");
  await once(probe, "listening");
  const { port } = probe.address() as AddressInfo;
  await once(probe.close(), "close");
  return `http://127.0.0.1:${port}`;
}

/** The output of a command, which must succeed. */
function run({ program, url }: Member, line: string, input = ""): string {
  const done = spawnSync(program, ["--endpoints", url, "--timeout", "120s", ...line.split(" ")], { input, env: ENVIRONMENT, encoding: "utf8" });
  if (done.status !== 0) throw new Error(`${line}: ${done.stderr}`);
  return done.stdout + done.stderr;
}

async function evaluate({ url }: Member, target: string, { contexts }: Case, notes: string[]): Promise<Values> {
  const values: Values = {};
  for (const context of contexts) {
    const body = JSON.stringify({ context: toMeridian(context) });
    const answer = await fetch(`${url}/flags/${target}/ofrep/v1/evaluate/flags`, { method: "POST", body });
    const { flags } = (await answer.json()) as { flags: { key: string; value?: unknown }[] };
    for (const { key, value } of flags) {
      // A flag that was left out is that of the defaults.
      if (!notes.some((note) => note.includes(`left out: flag \`${key}\``))) (values[key] ??= []).push(value ?? null);
    }
  }
  return values;
}

/** Returns the number of compared evaluations, and adds differences. */
async function round(member: Member, system: System, application: string, random: Random, differences: string[]): Promise<number> {
  run(member, `app create ${application}`);
  const command = `flag import ${application} - --from ${system.name} --hashing fractional-v2`;
  const imports = [];
  for (const [environment, line] of [["test", command], ["prod", `${command} --env prod`]] as const) {
    const tested = await createCase(system, random);
    imports.push({ environment, line, tested, notes: run(member, line, JSON.stringify(tested.document)).split("\n") });
  }

  let count = 0;
  for (const { environment, line, tested, notes } of imports) {
    const values = await evaluate(member, `${application}/${environment}`, tested, notes);
    count += await compare(system, tested, { notes, values }, differences);
    const again = run(member, line, JSON.stringify(tested.document));
    if (!again.startsWith("nothing changed") || again.includes("stays as it is")) differences.push(`${line}, repeated: ${again}`);
  }
  return count;
}

async function compareAll(member: Member, rounds: number, seed: number): Promise<boolean> {
  const end = Date.now() + START_MS_MAX;
  while (!(await fetch(`${member.url}/readyz`).then(({ ok }) => ok, () => false))) {
    if (Date.now() > end) throw new Error("the member does not start");
    await setTimeout(100);
  }
  for (const name of ["test", "prod"]) run(member, `env create ${name}`);

  let agrees = true;
  for (const system of SYSTEMS) {
    const random = new Random(seed);
    const differences: string[] = [];
    let count = 0;
    for (let at = 0; at < rounds; at += 1) count += await round(member, system, `${system.name}-${at}`, random, differences);
    console.log(`${system.name}: ${count} evaluations in two environments, ${differences.length} differences`);
    for (const difference of differences.slice(0, DIFFERENCES_SHOWN)) console.log(`\n${difference}`);
    agrees &&= differences.length === 0 && count > 0;
  }
  return agrees;
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { rounds: { type: "string", default: "1" }, seed: { type: "string", default: "1" } },
  });
  const [program] = positionals;
  if (program === undefined) throw new Error("usage: environments.js PATH_TO_MERIDIAN [--rounds 1] [--seed 1]");

  const [url, peer, folder] = [await freeUrl(), await freeUrl(), mkdtempSync(join(tmpdir(), "meridian-imports-"))];
  const options = [
    ["--name", "m", "--data-dir", join(folder, "m"), "--initial-cluster", `m=${peer}`],
    ["--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
  ];
  const server = spawn(program, ["server", ...options.flat()], { env: ENVIRONMENT, stdio: "ignore" });
  const ended = once(server, "exit");
  try {
    process.exitCode = (await compareAll({ program, url }, Number(values.rounds), Number(values.seed))) ? 0 : 1;
  } finally {
    server.kill("SIGKILL");
    await ended;
    rmSync(folder, { recursive: true });
  }
}

await main();
