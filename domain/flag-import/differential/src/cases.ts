/** Random definitions with the results of their SDK, and the comparison with those of Meridian. */
import { createContext, isNoted, toMeridian, type Context } from "./context.js";
import { flagd } from "./flagd.js";
import { growthbook } from "./growthbook.js";
import { launchdarkly } from "./launchdarkly.js";
import type { Random } from "./random.js";
import type { System, Values } from "./system.js";
import { unleash } from "./unleash.js";

export const SYSTEMS = [flagd, growthbook, launchdarkly, unleash];
const CONTEXTS = 25;
/** How often an SDK repeats an evaluation to find out whether its result is random, also for a rollout of 1 %. */
const DRAWS = 1_500;

export interface Case {
  document: object;
  contexts: Context[];
  expected: Values;
}

export interface Result {
  notes: string[];
  values: Values;
}

export async function createCase(system: System, random: Random): Promise<Case> {
  const document = system.create(random);
  const contexts = Array.from({ length: CONTEXTS }, () => createContext(random, system.hasLists === true))
    // Every system needs something that identifies the context.
    .filter(({ user, organisation }) => user !== undefined || organisation !== undefined)
    .map((context) => (system.needsUser === true && context.user === undefined ? { ...context, attributes: {} } : context));
  return { document, contexts, expected: await system.evaluate(document, contexts) };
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
export async function compare(system: System, tested: Case, result: Result, differences: string[]): Promise<number> {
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
