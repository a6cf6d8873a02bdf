// A member in words.

import type { Member } from '../../api/cluster';
import { duration, measure, plural } from '../../parts/format';
import type { Tone } from '../../parts/State.svelte';

const ROLES: Record<string, string> = {
  ROLE_LEADER: 'leader',
  ROLE_FOLLOWER: 'follower',
  ROLE_CANDIDATE: 'candidate',
  ROLE_LEARNER: 'learner',
};

/** Followers learn several times a second that they are current, so only a greater age says something. */
const AGE_MS_MIN = 3_000;

export const nameOf = (member: Member): string => member.name || 'not started yet';

/** The role of a learner is known from the membership, that of a voter only if it answers. */
export function roleOf({ role, answered }: Member): string {
  const isKnown = answered || role === 'ROLE_LEARNER';
  return (isKnown && ROLES[role]) || 'voter';
}

export function stateOf(member: Member): { tone: Tone; text: string } {
  if (!member.answered) return { tone: 'bad', text: 'no answer' };
  return member.errors.length > 0 ? { tone: 'warning', text: 'has problems' } : { tone: 'good', text: 'answers' };
}

/** A member without a leader knows of no entries that it lacks, so the age of its data comes first. */
export function lagOf({ lag_entries: entries, staleness_ms: ageMs }: Member): string {
  if (ageMs !== undefined && ageMs >= AGE_MS_MIN) return `data ${duration(ageMs / 1000)} old`;
  if (entries > 0) return `${plural(entries, 'entry', 'entries')} behind`;
  return ageMs === undefined ? 'lag unknown' : 'no lag';
}

/** `0.4 ms`, `142 ms`, `1.25 s`. */
export function milliseconds(ms: number): string {
  if (ms >= 1000) return `${measure(ms / 1000)} s`;
  return `${ms < 10 ? Number(ms.toFixed(1)) : Math.round(ms)} ms`;
}

export interface Region {
  /** Empty for members without a region. */
  name: string;
  members: Member[];
}

/** Regions are in the order of their members, those with voters first. So members keep their places after an election. */
export function regionsOf(members: readonly Member[]): Region[] {
  const names = [...new Set(members.map((one) => one.region))];
  const regions = names.map((name) => ({ name, members: members.filter((one) => one.region === name) }));
  const hasVoters = (region: Region) => region.members.some((one) => one.role !== 'ROLE_LEARNER');
  return regions.sort((a, b) => Number(hasVoters(b)) - Number(hasVoters(a)));
}
