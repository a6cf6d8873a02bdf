import type { Random } from "./random.js";

export type Scalar = string | number | boolean;
export type Attributes = Record<string, Scalar | Scalar[]>;

/** The context of an evaluation: attributes with the types that definitions expect, and another kind of context. */
export interface Context {
  /** None: an anonymous visitor, or a job. */
  user: string | undefined;
  attributes: Attributes;
  /** With a key and attributes of its own. */
  organisation: Attributes | undefined;
}

export const USERS = Array.from({ length: 40 }, (_, at) => `user-${at}`);
export const TEXTS: Record<string, readonly string[]> = {
  country: ["DE", "FR", "US", "BR"],
  plan: ["free", "pro", "pro-plus"],
  email: ["ann@example.com", "bob@example.org", "eve@test.example.com"],
  company: ["c-1", "c-2", "c-3", "c-4", "c-5"],
  sessionId: ["s-1", "s-2", "s-3", "s-4", "s-5"],
  city: ["München", "São Paulo", "東京", "İzmir"],
  code: ["007", "12", "12.0", "1e3", "true"],
};
export const NUMBERS = ["age", "orders"];
export const VERSIONS = ["1.2.3", "2.0.0", "2.1.0-alpha", "2.1.0-rc.2", "2.1.0-rc.10", "2.1.0", "2.1.1", "10.0.0"];
export const ROLES = ["admin", "editor", "guest"];
/** Times as texts and as milliseconds, some of them equal or a millisecond apart, and values that are no times. */
export const TIMES: readonly Scalar[] = [
  "2026-01-01T00:00:00Z", "2026-01-01T02:00:00+02:00", "2026-01-01T00:00:00.001Z", "2025-12-31T23:59:59.9995Z", 1_767_225_600_000,
  1_767_225_600_001, 0, "1969-07-20T20:17:00-05:00", "2026-01-01", "soon", true,
];
/** Notations that the systems read differently. The import says so. */
const SHORT_VERSIONS = ["2.1", "v2.1.0"];

export function createContext(random: Random, hasLists: boolean): Context {
  const attributes: Attributes = {};
  for (const [name, values] of Object.entries(TEXTS)) {
    if (random.chance(0.75)) attributes[name] = random.pick(values);
  }
  for (const name of NUMBERS) {
    if (random.chance(0.75)) attributes[name] = random.whole(0, 40);
    if (random.chance(0.1)) attributes[name] = String(random.whole(0, 40));
  }
  if (random.chance(0.75)) attributes["since"] = random.pick(TIMES);
  if (hasLists) {
    const lists: Record<string, readonly Scalar[]> = { ...TEXTS, orders: [1, 2, 20, 35], since: TIMES };
    // These also identify units, which cannot be lists.
    const names = Object.entries(lists).filter(([name]) => !["company", "sessionId", "plan"].includes(name));
    for (const [name, values] of random.some(names, 0.15)) attributes[name] = random.some(values);
  }
  if (random.chance(0.75)) attributes["version"] = random.pick(random.chance(0.97) ? VERSIONS : SHORT_VERSIONS);
  if (random.chance(0.5)) attributes["roles"] = random.some(ROLES);
  if (random.chance(0.6)) attributes["beta"] = random.chance(0.5);
  return {
    user: random.maybe(0.9, () => random.pick(USERS)),
    attributes,
    organisation: random.maybe(0.4, () => ({
      key: random.pick(["o-1", "o-2", "o-3"]),
      plan: random.pick(["free", "pro"]),
    })),
  };
}

/** Whether a note of the import says that Meridian treats such a context differently. */
export function isNoted(note: string, { attributes }: Context): boolean {
  return SHORT_VERSIONS.includes(attributes["version"] as string) && note.includes("versions in the context");
}

/** The context as programs send it to Meridian. */
export function toMeridian({ user, attributes, organisation }: Context): Record<string, unknown> {
  return {
    ...(user === undefined ? {} : { targetingKey: user }),
    ...attributes,
    ...(organisation === undefined ? {} : { org: organisation }),
  };
}
