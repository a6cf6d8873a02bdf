export type Difference = {
    /**
     * new bytes as Base64, or start and length of bytes of the base
     */
    pieces: (string | [number, number])[];
    /**
     * the first 32 digits of the hash of the result
     */
    sha256: string;
};
/**
 * Returns the whole text, or nothing if it does not have the announced hash.
 * @param {Difference} difference
 * @param {string} base
 */
export function applyDifference({ pieces, sha256 }: Difference, base: string): string | undefined;
