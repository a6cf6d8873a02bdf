export type FlagAnswer = import("./answer.js").FlagAnswer;
export type Handler = (details?: any) => unknown;
export type Resolution = {
    value: any;
    variant?: string;
    reason?: string;
    flagMetadata?: Record<string, any>;
};
/** Evaluates the flags of an application. It has the interface `Provider` of `@openfeature/server-sdk`. */
export class MeridianProvider {
    /**
     * Use `Configuration.openFeatureProvider`.
     * @param {(name: string, context: any) => FlagAnswer | Promise<FlagAnswer>} evaluate
     * @param {import('./flags.js').Flags} [flags]
     */
    constructor(evaluate: (name: string, context: any) => FlagAnswer | Promise<FlagAnswer>, flags?: import("./flags.js").Flags);
    metadata: Readonly<{
        name: "meridian";
    }>;
    runsOn: "server";
    events: ProviderEvents;
    /** Waits up to 2 seconds for the definitions. Without them, the provider starts as stale. */
    initialize(): Promise<void>;
    /** Sends the counts and events that are waiting. The client stays open. */
    onClose(): Promise<void>;
    /**
     * Reports an event for experiments, in the background.
     * @param {string} name
     * @param {any} [context]
     * @param {{ value?: number }} [details]
     */
    track(name: string, context?: any, details?: {
        value?: number;
    }): void;
    /**
     * @param {string} name
     * @param {boolean} fallback
     * @param {object} context
     */
    resolveBooleanEvaluation(name: string, fallback: boolean, context: object): Promise<Resolution>;
    /**
     * @param {string} name
     * @param {string} fallback
     * @param {object} context
     */
    resolveStringEvaluation(name: string, fallback: string, context: object): Promise<Resolution>;
    /**
     * @param {string} name
     * @param {number} fallback
     * @param {object} context
     */
    resolveNumberEvaluation(name: string, fallback: number, context: object): Promise<Resolution>;
    /**
     * @param {string} name
     * @param {any} fallback
     * @param {object} context
     */
    resolveObjectEvaluation(name: string, fallback: any, context: object): Promise<Resolution>;
    #private;
}
/** The interface `ProviderEventEmitter`. */
declare class ProviderEvents {
    /**
     * @param {string} type
     * @param {object} [details]
     */
    emit(type: string, details?: object): void;
    /**
     * @param {string} type
     * @param {Handler} handler
     */
    addHandler(type: string, handler: Handler): void;
    /**
     * @param {string} type
     * @param {Handler} handler
     */
    removeHandler(type: string, handler: Handler): void;
    /** @param {string} [type] */
    removeAllHandlers(type?: string): void;
    /** @param {string} type */
    getHandlers(type: string): Handler[];
    /** @param {{ error(...details: unknown[]): void }} logger */
    setLogger(logger: {
        error(...details: unknown[]): void;
    }): this;
    #private;
}
export {};
