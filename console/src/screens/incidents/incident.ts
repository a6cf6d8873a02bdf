// Halts, incidents and runs of prepared procedures as the API describes them.

import { duration } from '../../parts/format';
import type { Tone } from '../../parts/State.svelte';

export interface Incident {
  number: number;
  title: string;
  /** 1 is the worst, 5 the least. */
  severity: number;
  status: 'open' | 'acknowledged' | 'mitigated' | 'resolved';
  environment: string;
  opened_by: string;
  started_unix_ms: number;
  opened_unix_ms: number;
  acknowledged_unix_ms: number;
  mitigated_unix_ms: number;
  resolved_unix_ms: number;
  acknowledge_within_ms: number;
  mitigate_within_ms: number;
  postmortem: boolean;
  roles: { role: string; person: string }[];
  actions: { text: string; owner: string; due: string; done: boolean }[];
}

export interface Entry {
  unix_ms: number;
  author: string;
  kind: string;
  text: string;
}

export interface TimelineEvent {
  unix_ms: number;
  source: string;
  actor: string;
  text: string;
  revision: number;
  record?: number;
  count: number;
}

export interface RunStep {
  id: string;
  description: string;
  kind: string;
  command: string;
  approvals: number;
  approved_by: string[];
  state: 'waiting' | 'active' | 'done' | 'failed' | 'skipped';
  began_unix_ms: number;
  ended_unix_ms: number;
  confirmed_by: string;
  note: string;
  change: string;
}

export interface Run {
  number: number;
  kind: 'runbook' | 'chaos';
  document: string;
  name: string;
  author: string;
  author_name?: string;
  incident: number;
  state: string;
  stopped: string;
  started_unix_ms: number;
  ended_unix_ms: number;
  steps: RunStep[];
}

const TONES: Record<string, Tone> = {
  open: 'bad',
  acknowledged: 'warning',
  mitigated: 'warning',
  resolved: 'good',
  running: 'warning',
  stopping: 'warning',
  active: 'warning',
  done: 'good',
  failed: 'bad',
  stopped: 'neutral',
};
export const toneOf = (state: string): Tone => TONES[state] ?? 'neutral';

/** The statuses that can follow. */
export const NEXT: Record<Incident['status'], Incident['status'][]> = {
  open: ['acknowledged', 'mitigated', 'resolved'],
  acknowledged: ['mitigated', 'resolved'],
  mitigated: ['resolved'],
  resolved: ['open'],
};

export const ROLES = ['incident-commander', 'deputy', 'scribe', 'subject-matter-expert', 'customer-liaison', 'internal-liaison'];

/** Whether a target was or is kept, in words; `undefined` without a target. */
export function target(within: number, started: number, reached: number, now: number): { tone: Tone; text: string } | undefined {
  if (within === 0) return undefined;
  const left = started + within - (reached || now);
  const text = duration(Math.abs(left) / 1000);
  if (reached > 0) return left >= 0 ? { tone: 'good', text: `in time, ${text} early` } : { tone: 'bad', text: `${text} too late` };
  return left >= 0 ? { tone: 'warning', text: `${text} left` } : { tone: 'bad', text: `overdue for ${text}` };
}
