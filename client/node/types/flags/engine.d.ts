export type FlagContext = import("./context.js").FlagContext;
export type Input = (context: FlagContext) => unknown;
export type Engine = {
    FeatureFlag: any;
    hashesCbor: boolean;
};
/**
 * The variant that the rules choose: null if none applies, undefined if only a member knows.
 */
export type Rules = (context: FlagContext) => string | null | undefined;
/**
 * @param {Engine} engine
 * @param {{ targeting?: unknown, variants: Record<string, unknown> }} flag
 * @param {Record<string, unknown>} evaluators the targets of `$ref`
 * @returns {Rules}
 */
export function compileRules(engine: Engine, { targeting, variants }: {
    targeting?: unknown;
    variants: Record<string, unknown>;
}, evaluators: Record<string, unknown>): Rules;
/** The evaluator, or null if it is not installed. */
export function loadEngine(): Engine | null;
