/** Checked by `tsc`, and never run. */
import type { FlagContext } from '../src/index.js';

interface User {
  targetingKey: bigint;
  groups: Set<string>;
}

export const anInterfaceIsAContext = (user: User): FlagContext => user;

// @ts-expect-error A text is no context.
export const text: FlagContext = 'ann';
