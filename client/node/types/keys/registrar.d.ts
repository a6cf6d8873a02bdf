export type Wish = import("./registration.js").Wish;
export class Registrar {
    /** @param {import('../session.js').Session} session */
    constructor(session: import("../session.js").Session);
    /**
     * Returns after the first attempt. Fails for the errors against which waiting does not help.
     * @param {string} key
     * @param {Wish} wish
     */
    add(key: string, wish: Wish): Promise<Registration>;
    /** The client revokes the leases, and with them the keys. */
    close(): Promise<void>;
    #private;
}
import { Registration } from "./registration.js";
