/**
 * Compares imported definitions with the SDKs of the systems that they come from:
 *
 *     node built/compare.js PATH_TO_EVALUATE [--evaluations 20000] [--seed 1] [--systems unleash,flagd]
 *
 * It creates random definitions in the documented formats, evaluates them with the SDK, lets `examples/evaluate.rs` import and
 * evaluate the same, and prints each difference. The exit code is 1 if there is one that the import did not announce.
 */
import { spawnSync } from "node:child_process";
import { parseArgs } from "node:util";

import { SYSTEMS, compare, createCase, type Case, type Result } from "./cases.js";
import { toMeridian } from "./context.js";
import { Random } from "./random.js";
import type { System } from "./system.js";

const CASES_AT_ONCE = 50;
/** Cases without a flag that can be converted do not count, so that there is an end for them. */
const ROUNDS_MAX = 1_000;
const DIFFERENCES_SHOWN = 3;

function importAll(program: string, system: System, cases: Case[]): Result[] {
  const lines = cases.map(({ document, contexts }) =>
    JSON.stringify({ source: system.name, document, contexts: contexts.map(toMeridian) }),
  );
  const done = spawnSync(program, { input: lines.join("\n"), encoding: "utf8", maxBuffer: 1 << 30 });
  if (done.status !== 0) throw new Error(`${program}: ${done.stderr}`);
  return done.stdout.trim().split("\n").map((line) => JSON.parse(line) as Result);
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      evaluations: { type: "string", default: "20000" },
      seed: { type: "string", default: "1" },
      systems: { type: "string", default: SYSTEMS.map(({ name }) => name).join(",") },
    },
  });
  const [program] = positionals;
  if (program === undefined) throw new Error("usage: compare.js PATH_TO_EVALUATE [--evaluations 20000] [--seed 1]");
  let failed = false;
  for (const system of SYSTEMS.filter(({ name }) => values.systems.split(",").includes(name))) {
    const random = new Random(Number(values.seed));
    const differences: string[] = [];
    let [evaluations, omitted] = [0, 0];
    for (let round = 0; round < ROUNDS_MAX && evaluations < Number(values.evaluations); round += 1) {
      const cases: Case[] = [];
      while (cases.length < CASES_AT_ONCE) cases.push(await createCase(system, random));
      for (const [at, result] of importAll(program, system, cases).entries()) {
        evaluations += await compare(system, cases[at] as Case, result, differences);
        omitted += result.notes.filter((note) => note.includes("left out: ")).length;
      }
    }
    console.log(`${system.name}: ${evaluations} evaluations, ${differences.length} differences, ${omitted} flags left out`);
    for (const difference of differences.slice(0, DIFFERENCES_SHOWN)) console.log(`\n${difference}`);
    failed ||= differences.length > 0 || evaluations < Number(values.evaluations);
  }
  process.exitCode = failed ? 1 : 0;
}

await main();
