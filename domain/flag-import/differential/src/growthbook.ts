import { GrowthBook } from "@growthbook/growthbook";

import { NUMBERS, ROLES, TEXTS, USERS, VERSIONS, type Context } from "./context.js";
import type { Random } from "./random.js";
import type { System, Values } from "./system.js";

type Condition = Record<string, unknown>;

interface Document {
  features: Record<string, object>;
  savedGroups: Record<string, string[]>;
}

function test(random: Random, values: readonly (string | number)[]): unknown {
  const kind = random.whole(0, 4);
  if (kind === 0) return random.pick(values);
  if (kind === 1) return { [random.pick(["$in", "$nin"])]: random.some(values) };
  if (kind === 2) return { [random.pick(["$eq", "$ne"])]: random.pick(values) };
  if (kind === 3) return { $exists: random.chance(0.5) };
  return { $not: { $in: random.some(values) } };
}

function condition(random: Random, groups: string[], depth: number): Condition {
  const kind = random.whole(0, depth > 0 ? 7 : 5);
  if (kind === 0) {
    const operator = random.pick(["$lt", "$lte", "$gt", "$gte"]);
    return { [random.pick(NUMBERS)]: { [operator]: random.whole(0, 40) } };
  }
  if (kind === 1) {
    const operator = random.pick(["$veq", "$vne", "$vlt", "$vlte", "$vgt", "$vgte"]);
    return { version: { [operator]: random.pick(VERSIONS) } };
  }
  if (kind === 2 && groups.length > 0) {
    return { [random.pick(["id", "country"])]: { [random.pick(["$inGroup", "$notInGroup"])]: random.pick(groups) } };
  }
  if (kind === 3) {
    return random.pick([{ beta: random.chance(0.5) }, { "org.plan": test(random, ["free", "pro"]) }, { roles: { $elemMatch: { $eq: random.pick(ROLES) } } }]);
  }
  if (kind === 4) return { [random.pick(NUMBERS)]: test(random, [1, 2, 3, 20, 30]) };
  if (kind > 5) {
    const parts = random.list(0, 2, () => condition(random, groups, depth - 1));
    if (kind === 6) return { $not: condition(random, groups, depth - 1) };
    return { [random.pick(["$or", "$and", "$nor"])]: parts };
  }
  const [name, texts] = random.pick([...Object.entries(TEXTS), ["id", USERS] as const]);
  return { [name]: test(random, texts) };
}

function share(random: Random): number {
  return random.pick([0, 0.01, 0.1, 0.3, 0.5, 0.999, 1]);
}

function range(random: Random): [number, number] {
  const [begin, end] = [share(random), share(random)];
  return begin < end ? [begin, end] : [end, begin];
}

function rule(random: Random, values: readonly unknown[], groups: string[], earlier: string[]): object {
  const common = {
    ...(random.chance(0.5) ? { condition: condition(random, groups, 2) } : {}),
    ...(random.chance(0.4) ? { hashAttribute: random.pick(["id", "company", "sessionId"]) } : {}),
    ...(random.chance(0.5) ? { hashVersion: random.pick([1, 2]) } : {}),
    ...(random.chance(0.2) ? { seed: random.pick(["one", "two"]) } : {}),
    ...(random.chance(0.1) ? { filters: [{ seed: "f", ranges: [range(random)], hashVersion: 2 }] } : {}),
    ...(random.chance(0.15) && earlier.length > 0
      ? { parentConditions: [{ id: random.pick(earlier), condition: { value: random.pick([true, "a", 1]) } }] }
      : {}),
  };
  if (random.chance(0.6)) {
    return {
      ...common,
      force: random.pick(values),
      ...(random.chance(0.5) ? { coverage: share(random) } : {}),
      ...(random.chance(0.1) ? { range: range(random) } : {}),
    };
  }
  const first = random.pick([0.1, 0.3, 0.5]);
  return {
    ...common,
    variations: random.pick([values, [...values].reverse()]).slice(0, 2),
    ...(random.chance(0.5) ? { weights: [first, 1 - first] } : {}),
    ...(random.chance(0.4) ? { coverage: share(random) } : {}),
    ...(random.chance(0.3) ? { key: "experiment" } : {}),
    ...(random.chance(0.1) ? { ranges: [range(random), range(random)] } : {}),
    ...(random.chance(0.1) ? { meta: [{ key: "0", passthrough: random.chance(0.5) }, { key: "1" }] } : {}),
    ...(random.chance(0.2) ? { namespace: ["pricing", ...range(random)] } : {}),
  };
}

function create(random: Random): Document {
  const savedGroups: Record<string, string[]> = {};
  for (let at = random.whole(0, 2); at > 0; at -= 1) savedGroups[`group-${at}`] = random.some([...USERS, "DE", "FR"], 0.2);
  const features: Record<string, object> = {};
  for (let at = random.whole(1, 6); at > 0; at -= 1) {
    const values = random.pick<readonly unknown[]>([[true, false], ["a", "b", "c"], [1, 2.5, 3]]);
    const earlier = Object.keys(features);
    features[`feature-${at}`] = {
      defaultValue: random.pick(values),
      rules: random.list(0, 3, () => rule(random, values, Object.keys(savedGroups), earlier)),
    };
  }
  return { features, savedGroups };
}

async function evaluate(document: object, contexts: Context[]): Promise<Values> {
  const { features, savedGroups } = document as Document;
  const values: Values = {};
  for (const name of Object.keys(features)) values[name] = [];
  for (const { user, attributes, organisation } of contexts) {
    const id = user === undefined ? {} : { id: user };
    const client = new GrowthBook({
      features,
      savedGroups,
      attributes: { ...attributes, ...id, org: organisation },
    } as never);
    for (const [name, found] of Object.entries(values)) found.push(client.evalFeature(name).value);
    client.destroy();
  }
  return Promise.resolve(values);
}

export const growthbook: System = { name: "growthbook", hasLists: true, create, evaluate };
