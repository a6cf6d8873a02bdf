/**
 * Freezes arrays and plain objects with their parts. Instances of classes may need to change their state.
 * @template T
 * @param {T} value
 * @returns {T}
 */
export function freezeData<T>(value: T): T;
