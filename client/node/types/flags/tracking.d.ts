export class Tracking {
    /**
     * @param {import('../session.js').Session} session
     * @param {string | undefined} path that of OFREP for the application; undefined without an environment
     */
    constructor(session: import("../session.js").Session, path: string | undefined);
    /** @param {{ name?: string, flag?: string, context: import('./context.js').FlagContext, details?: object }} given */
    add(given: {
        name?: string;
        flag?: string;
        context: import("./context.js").FlagContext;
        details?: object;
    }): void;
    flush(): Promise<void>;
    #private;
}
