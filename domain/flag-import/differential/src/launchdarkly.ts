import { init } from "@launchdarkly/node-server-sdk";
import { FileDataSourceFactory } from "@launchdarkly/node-server-sdk/integrations";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { NUMBERS, TEXTS, TIMES, USERS, VERSIONS, type Context } from "./context.js";
import type { Random } from "./random.js";
import type { System, Values } from "./system.js";

interface Document {
  flags: Record<string, object>;
  segments: Record<string, object>;
}

const ORGANISATIONS = ["o-1", "o-2", "o-3"];

function clause(random: Random, segments: string[]): object {
  const kind = random.whole(0, 7);
  const negate = random.chance(0.25);
  if (kind === 0 && segments.length > 0) {
    return { attribute: "", op: "segmentMatch", values: random.some(segments, 0.6), negate };
  }
  if (kind === 1) {
    const op = random.pick(["lessThan", "lessThanOrEqual", "greaterThan", "greaterThanOrEqual"]);
    return { attribute: random.pick(NUMBERS), op, values: random.list(0, 2, () => random.whole(0, 40)), negate };
  }
  if (kind === 2) {
    const op = random.pick(["semVerEqual", "semVerLessThan", "semVerGreaterThan"]);
    return { attribute: "version", op, values: random.some(VERSIONS), negate };
  }
  if (kind === 3) {
    return { attribute: random.pick(["anonymous", "beta"]), op: "in", values: random.some([true, false]), negate };
  }
  if (kind === 4) {
    const attribute = random.pick(["plan", "/plan", "key"]);
    const values = random.some(attribute === "key" ? ORGANISATIONS : ["free", "pro"]);
    return { contextKind: "org", attribute, op: "in", values, negate };
  }
  const [attribute, texts] = random.pick([...Object.entries(TEXTS), ["key", USERS] as const]);
  if (kind === 6) return { attribute: "since", op: random.pick(["before", "after"]), values: random.some(TIMES, 0.15), negate };
  if (kind === 5) {
    const op = random.pick(["startsWith", "endsWith", "contains"]);
    const values = random.some(texts, 0.2).map((text) => text.slice(random.whole(0, 1), random.whole(2, text.length)));
    return { attribute, op, values, negate };
  }
  return { attribute, op: "in", values: random.some(texts), negate };
}

function rollout(random: Random, variations: number): object {
  const cuts = random.list(1, variations, () => random.whole(0, 50_000));
  const weights = cuts.map((weight, at) => ({ variation: at, weight }));
  const sum = cuts.reduce((total, weight) => total + weight, 0);
  weights.push({ variation: variations - 1, weight: Math.max(0, 100_000 - sum) });
  return {
    variations: weights.filter(({ weight }) => weight <= 100_000 && sum <= 100_000),
    ...(random.chance(0.3) ? { bucketBy: random.pick(["company", "plan", "beta", "age"]) } : {}),
    ...(random.chance(0.2) ? { contextKind: random.pick(["user", "org"]) } : {}),
    ...(random.chance(0.2) ? { seed: random.whole(1, 99) } : {}),
    ...(random.chance(0.2) ? { kind: random.pick(["rollout", "experiment"]) } : {}),
  };
}

function served(random: Random, variations: number): object {
  if (random.chance(0.6)) return { variation: random.whole(0, variations - 1) };
  return { rollout: rollout(random, variations) };
}

function segment(random: Random, name: string, earlier: string[]): object {
  return {
    key: name,
    version: 1,
    salt: "salt",
    included: random.some(USERS, 0.1),
    excluded: random.some(USERS, 0.1),
    ...(random.chance(0.1) ? { includedContexts: [{ contextKind: "user", values: random.some(USERS, 0.2) }] } : {}),
    rules: random.list(0, 2, () => ({
      clauses: random.list(0, 2, () => clause(random, earlier)),
      ...(random.chance(0.4)
        ? { weight: random.pick([0, 30_000, 60_000, 100_000]), ...(random.chance(0.5) ? { bucketBy: "company" } : {}) }
        : {}),
    })),
  };
}

function flag(random: Random, name: string, earlier: string[], segments: string[]): object {
  const variations = random.pick([[true, false], ["a", "b", "c"], [1, 2.5, 3], [{ size: 1 }, { size: 2 }]]);
  const count = variations.length;
  const targets = random.list(0, 2, () => ({ variation: random.whole(0, count - 1), values: random.some(USERS, 0.05) }));
  const others = random.some([0, 1], 0.2).map(() => ({
    contextKind: "org",
    variation: random.whole(0, count - 1),
    values: random.some(ORGANISATIONS, 0.3),
  }));
  const references = targets.map(({ variation }) => ({ contextKind: "user", variation, values: [] }));
  const ordered = random.chance(0.5) ? [...others, ...references] : [...references, ...others];
  return {
    key: name,
    version: 1,
    on: random.chance(0.9),
    salt: `salt of ${name}`,
    variations,
    ...(random.chance(0.85) ? { offVariation: random.whole(0, count - 1) } : {}),
    targets,
    contextTargets: others.length > 0 ? ordered : [],
    prerequisites: random.some(earlier, 0.1).map((key) => ({ key, variation: random.whole(0, 1) })),
    rules: random.list(0, 3, (at) => ({
      id: `rule-${at}`,
      clauses: random.list(1, 2, () => clause(random, segments)),
      ...served(random, count),
    })),
    fallthrough: served(random, count),
  };
}

function create(random: Random): Document {
  const segments: Record<string, object> = {};
  for (let at = random.whole(0, 3); at > 0; at -= 1) {
    segments[`segment-${at}`] = segment(random, `segment-${at}`, Object.keys(segments));
  }
  const flags: Record<string, object> = {};
  for (let at = random.whole(1, 6); at > 0; at -= 1) {
    flags[`flag-${at}`] = flag(random, `flag-${at}`, Object.keys(flags), Object.keys(segments));
  }
  return { flags, segments };
}

async function evaluate(document: object, contexts: Context[]): Promise<Values> {
  const folder = await mkdtemp(join(tmpdir(), "flags-"));
  const file = join(folder, "flags.json");
  await writeFile(file, JSON.stringify(document));
  const quiet = { error: () => undefined, warn: () => undefined, info: () => undefined, debug: () => undefined };
  const client = init("sdk-key", {
    updateProcessor: new FileDataSourceFactory({ paths: [file] }).getFactory(),
    sendEvents: false,
    diagnosticOptOut: true,
    logger: quiet,
  });
  try {
    await client.waitForInitialization({ timeout: 10 });
    const values: Values = {};
    for (const name of Object.keys((document as Document).flags)) {
      const found: unknown[] = [];
      for (const { user, attributes, organisation } of contexts) {
        const kinds = {
          ...(user === undefined ? {} : { user: { ...attributes, key: user } }),
          ...(organisation === undefined ? {} : { org: { ...organisation, key: String(organisation["key"]) } }),
        };
        found.push(await client.variation(name, { kind: "multi", ...kinds } as never, null));
      }
      values[name] = found;
    }
    return values;
  } finally {
    client.close();
    await rm(folder, { recursive: true });
  }
}

export const launchdarkly: System = { name: "launchdarkly", needsUser: true, hasLists: true, create, evaluate };
