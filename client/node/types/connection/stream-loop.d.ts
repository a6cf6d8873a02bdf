export type MeridianError = import("../errors.js").MeridianError;
export type Followed = {
    /**
     * waits before a stream is opened
     */
    gather?: (() => Promise<void>) | undefined;
    /**
     * reads one stream to its end
     */
    follow: (signal: AbortSignal, failures: number) => Promise<never>;
    /**
     * another attempt has not helped, or will not
     */
    lost: (error: MeridianError) => void;
};
/** Ends a stream although nothing has failed. */
export const MOVED: import("../errors.js").MeridianError;
export class StreamLoop {
    /**
     * @param {number} members their number
     * @param {Followed} followed
     */
    constructor(members: number, followed: Followed);
    /** Ends the present stream or pause, and opens a new stream. */
    open(): void;
    /** The member has delivered something on the present stream. */
    working(): void;
    close(): Promise<void>;
    #private;
}
