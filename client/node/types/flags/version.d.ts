export type Comparison = (one: string, other: string) => number;
/**
 * numbers stay texts, as they have 64 bits
 */
export type Version = {
    numbers: string[];
    prerelease: string[] | undefined;
};
/**
 * Negative if the first version is the earlier one.
 * @param {Version} one
 * @param {Version} other
 */
export function compareVersions(one: Version, other: Version): number;
/**
 * @param {unknown} text
 * @returns {Version | undefined}
 */
export function parseVersion(text: unknown): Version | undefined;
