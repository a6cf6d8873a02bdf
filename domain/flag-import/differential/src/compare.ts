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

import { createContext, isNoted, toMeridian, type Context } from "./context.js";
import { flagd } from "./flagd.js";
import { growthbook } from "./growthbook.js";
import { launchdarkly } from "./launchdarkly.js";
import { Random } from "./random.js";
import type { System, Values } from "./system.js";
import { unleash } from "./unleash.js";

const SYSTEMS = [flagd, growthbook, launchdarkly, unleash];
const CONTEXTS = 25;
const CASES_AT_ONCE = 50;
/** Cases without a flag that can be converted do not count, so that there is an end for them. */
const ROUNDS_MAX = 1_000;
const DIFFERENCES_SHOWN = 3;
/** How often an SDK repeats an evaluation to find out whether its result is random, also for a rollout of 1 %. */
const DRAWS = 1_500;

interface Case {
  document: object;
  contexts: Context[];
  expected: Values;
}

interface Result {
  notes: string[];
  values: Values;
}

async function createCase(system: System, random: Random): Promise<Case> {
  const document = system.create(random);
  const contexts = Array.from({ length: CONTEXTS }, () => createContext(random, system.hasLists === true))
    // Every system needs something that identifies the context.
    .filter(({ user, organisation }) => user !== undefined || organisation !== undefined)
    .map((context) => (system.needsUser === true && context.user === undefined ? { ...context, attributes: {} } : context));
  return { document, contexts, expected: await system.evaluate(document, contexts) };
}

function importAll(program: string, system: System, cases: Case[]): Result[] {
  const lines = cases.map(({ document, contexts }) =>
    JSON.stringify({ source: system.name, document, contexts: contexts.map(toMeridian) }),
  );
  const done = spawnSync(program, { input: lines.join("\n"), encoding: "utf8", maxBuffer: 1 << 30 });
  if (done.status !== 0) throw new Error(`${program}: ${done.stderr}`);
  return done.stdout.trim().split("\n").map((line) => JSON.parse(line) as Result);
}

/** The definition of a flag in a document of any system. */
function definition(document: object, flag: string): unknown {
  const flags = Object.values(document).flatMap((part: object) => Object.entries(part) as [string, { name?: string }][]);
  return flags.find(([name, found]) => name === flag || found.name === flag)?.[1];
}

/** Whether the SDK assigns this context at random, and the import says so. */
async function isRandom(system: System, tested: Case, notes: string[], flag: string, context: Context): Promise<boolean> {
  if (!notes.some((note) => note.includes(`\`${flag}\``) && note.includes("at random"))) return false;
  const repeated = await system.evaluate(tested.document, Array.from({ length: DRAWS }, () => context));
  return new Set(repeated[flag]?.map((value) => JSON.stringify(value))).size > 1;
}

/** Compares one case. Returns the number of compared evaluations, and adds differences. */
async function compare(system: System, tested: Case, result: Result, differences: string[]): Promise<number> {
  let count = 0;
  for (const [flag, found] of Object.entries(result.values)) {
    const expected = tested.expected[flag];
    // A flag that only the import has.
    if (expected === undefined) continue;
    for (const [at, value] of found.entries()) {
      count += 1;
      const [actual, wanted] = [JSON.stringify(value), JSON.stringify(expected[at] ?? null)];
      const context = tested.contexts[at] as Context;
      if (actual === wanted || result.notes.some((note) => isNoted(note, context))) continue;
      if (await isRandom(system, tested, result.notes, flag, context)) continue;
      differences.push(
        `${system.name}: ${flag} is ${actual} instead of ${wanted} for ${JSON.stringify(toMeridian(context))}\n` +
          JSON.stringify(definition(tested.document, flag)),
      );
    }
  }
  return count;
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
