// The states of flags for people: the member says what users get, and what the user may do.

import type { Api } from '../../api/description';
import { get, path, Problem } from '../../api/request';
import type { Tone } from '../../parts/State.svelte';
import { type Definitions, type Flag, isDisabled, isExpired, isOffVariant, readDefinitions, staysOn } from './flag';

/** What the user may do with the flags of an application in one environment, at once or after approval. */
export interface Rights {
  mayChange: boolean;
  mayDisable: boolean;
}

/** A flag in one environment, which is empty for the defaults. */
export interface FlagState extends Rights {
  application: string;
  environment: string;
  name: string;
  flag: Flag;
  /** What users get, in the words of the member. */
  summary: string;
  /** Whether everybody gets one variant, whose name is the summary. */
  isUniform: boolean;
}

/** What the users of a flag get. */
type Served = Pick<FlagState, 'flag' | 'summary' | 'isUniform'>;

/** The flags of an application in one environment. */
export interface Overview extends Definitions, Rights {
  environment: string;
  /** Sorted by name. */
  states: FlagState[];
}

async function readSummaries(application: string, environment: string, signal: AbortSignal): Promise<Api['FlagStatesResponse']> {
  try {
    return await get(path`/v1/applications/${application}/flag-states`, { query: { environment }, signal });
  } catch (error) {
    if (error instanceof Problem && error.status === 404) return { flags: [], may_change: false, may_disable: false };
    throw error;
  }
}

export async function readOverview(application: string, environment: string, signal: AbortSignal): Promise<Overview> {
  const [definitions, answer] = await Promise.all([readDefinitions(application, environment, signal), readSummaries(application, environment, signal)]);
  const rights = { mayChange: answer.may_change, mayDisable: answer.may_disable };
  const summaries = new Map(answer.flags.map((one) => [one.flag, one]));
  // A flag that was created between the two answers has no summary until the event of that change.
  const states = Object.entries(definitions.flags).map(([name, flag]) => {
    const { summary = 'enabled', uniform = false } = summaries.get(name) ?? {};
    return { application, environment, name, flag, summary, isUniform: uniform, ...rights };
  });
  return { ...definitions, ...rights, environment, states: states.sort((a, b) => (a.name < b.name ? -1 : 1)) };
}

/** Leaves some of the browser's six connections to the rest of the page. */
const READERS = 2;

/** Reads something for each entry, a few at the same time. The results have the order of the entries. */
export async function readEach<Entry, Result>(entries: readonly Entry[], read: (entry: Entry) => Promise<Result>): Promise<Result[]> {
  const results: Result[] = [];
  const rest = entries.entries();
  const work = async () => {
    for (const [place, entry] of rest) results[place] = await read(entry);
  };
  await Promise.all(Array.from({ length: READERS }, work));
  return results;
}

/** The flags of several applications, each in an environment. */
export async function readStates(places: readonly (readonly [string, string])[], signal: AbortSignal): Promise<FlagState[]> {
  const found = await readEach(places, ([application, environment]) => readOverview(application, environment, signal));
  return found.flatMap((one) => one.states);
}

/** "Enabled" and "disabled" are about the switch, "on" and "off" are what users get. */
export function stateText({ flag, summary, isUniform }: Served): string {
  if (!isDisabled(flag)) return isUniform ? `${summary} for everybody` : summary;
  return `disabled${flag.killed ? ' everywhere' : ''}${staysOn(flag) ? ', but on' : ''}`;
}

/** Whether the flag is disabled, or everybody gets a variant that means "off". */
export const isInactive = ({ flag, summary, isUniform }: Served): boolean => isDisabled(flag) || (isUniform && isOffVariant(flag, summary));

/** Whether anybody gets the feature. The switch of a flag shows this. */
export const isOn = (state: Served): boolean => (isDisabled(state.flag) ? staysOn(state.flag) : !isInactive(state));

/** A disabled flag is a problem only if users still get the feature. */
export const toneOf = (state: FlagState): Tone => (isDisabled(state.flag) && staysOn(state.flag) ? 'warning' : isInactive(state) ? 'neutral' : 'good');

/** `wanted` is one of the states by which the list is filtered. */
export function hasState(state: FlagState, wanted: string): boolean {
  if (wanted === 'expired') return isExpired(state.flag);
  if (isDisabled(state.flag)) return wanted === 'disabled';
  if (isInactive(state)) return wanted === 'off for everybody';
  return wanted === (state.isUniform ? 'on for everybody' : 'on for some');
}
