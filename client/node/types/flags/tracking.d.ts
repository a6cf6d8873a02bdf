export class Tracking {
    /**
     * @param {import('../session.js').Session} session
     * @param {string | undefined} path for events; undefined without an environment
     */
    constructor(session: import("../session.js").Session, path: string | undefined);
    /** @param {{ name?: string, flag?: string, variant?: string, context: import('./context.js').FlagContext, details?: object }} given */
    add(given: {
        name?: string;
        flag?: string;
        variant?: string;
        context: import("./context.js").FlagContext;
        details?: object;
    }): void;
    /** Returns false if events still wait for a member. */
    flush(): Promise<boolean>;
    /** The requests for all events that no member has confirmed. */
    lastCalls(): {
        method: string;
        path: string;
        body: {
            events: object[];
        };
        timeoutMs: number;
    }[];
    #private;
}
