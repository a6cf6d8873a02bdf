/** @param {string} text */
export function hashText(text: string): number;
