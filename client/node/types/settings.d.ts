export type Logger = {
    debug: (text: string) => void;
    info: (text: string) => void;
    warn: (text: string) => void;
    error: (text: string) => void;
};
export type ClientOptions = {
    /**
     * addresses of members or of the agent; `MERIDIAN_ENDPOINTS`
     */
    endpoints?: string | readonly string[] | undefined;
    /**
     * `MERIDIAN_TENANT`
     */
    tenant?: string | undefined;
    /**
     * API token, JWT or session; `MERIDIAN_TOKEN`
     */
    token?: string | undefined;
    /**
     * a file with the token, which may be replaced at any time; `MERIDIAN_TOKEN_FILE`
     */
    tokenFile?: string | undefined;
    /**
     * file with certificate authorities; `MERIDIAN_CACERT`
     */
    cacert?: string | undefined;
    /**
     * file with the client's certificate; `MERIDIAN_CERT`
     */
    cert?: string | undefined;
    /**
     * file with its private key; `MERIDIAN_KEY`
     */
    key?: string | undefined;
    /**
     * the name in reports, empty for none; `MERIDIAN_INSTANCE` or the name of the host
     */
    instance?: string | undefined;
    /**
     * how long requests wait for a member; default 10,000
     */
    timeoutMs?: number | undefined;
    /**
     * default: all but debug messages on the console
     */
    logger?: Logger | undefined;
};
/** The settings of a client. */
export class Settings {
    /**
     * @param {ClientOptions} options
     * @param {Record<string, string | undefined>} [variables]
     */
    constructor(options: ClientOptions, variables?: Record<string, string | undefined>);
    endpoints: import("./connection/endpoint.js").Endpoint[];
    tenant: string | undefined;
    files: {
        ca: string | undefined;
        cert: string | undefined;
        key: string | undefined;
    };
    instance: string;
    timeoutMs: number;
    logger: Logger;
    environment: string;
    region: string;
    cache: string | undefined;
    /** The settings with which another thread reaches the same members. */
    forThread(): {
        options: {
            token: string | undefined;
            tokenFile: string | undefined;
            cacert: string | undefined;
            cert: string | undefined;
            key: string | undefined;
            endpoints: string[];
            tenant: string | undefined;
        };
        region: string;
    };
    /** How messages name the token; undefined if there is none. */
    get tokenName(): string | undefined;
    /** The token. Its file may have been replaced, so only calls that start together share one read. */
    token(): string | undefined;
    /** The certificates. While their files are being replaced, the known ones stay in use. */
    tls(): import("node:tls").SecureContextOptions;
    #private;
}
/**
 * The name of an instance, made of a host name. Members accept only letters, digits, `-`, `_` and `.`.
 * @param {string} name
 */
export function instanceName(name: string): string;
