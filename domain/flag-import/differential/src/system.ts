import type { Context } from "./context.js";
import type { Random } from "./random.js";

/** The results of one flag for each context. */
export type Values = Record<string, unknown[]>;

/** A system whose definitions Meridian imports. */
export interface System {
  name: "flagd" | "growthbook" | "launchdarkly" | "unleash";
  /** Whether attributes belong to a user, so that there are none without one. */
  needsUser?: boolean;
  /** Whether attributes can be lists. */
  hasLists?: boolean;
  /** Random definitions in the documented format. */
  create(random: Random): object;
  /** The results of the published SDK; null for the default value in the program. */
  evaluate(document: object, contexts: Context[]): Promise<Values>;
}
