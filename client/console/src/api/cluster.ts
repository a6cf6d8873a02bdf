// The members of the cluster, its verdict and its activity.

import { PREFIX } from '../hub/base';
import type { Api } from './description';
import { get } from './request';

export type Member = Api['MemberOverview'];
export type Cluster = Api['ClusterOverviewResponse'];
export type Activity = Api['ClusterActivity'];

/** The answer contains the other members that answered within a few seconds. A member that needs longer hangs. */
const ANSWER_MS_MAX = 6_000;

export function readCluster(signal: AbortSignal, { withActivity = false } = {}): Promise<Cluster> {
  return get('/v1/cluster', { query: withActivity ? { activity: 'true' } : {}, signal, isLocal: true, timeoutMs: ANSWER_MS_MAX });
}

/** Why writes through this member fail, from its health check, which needs no permission. `undefined` if it names no cause. */
export async function readBlocker(signal: AbortSignal): Promise<string | undefined> {
  try {
    const response = await fetch(`${PREFIX}/health`, { cache: 'no-store', signal });
    return ((await response.json()) as { cause?: string }).cause;
  } catch {
    // The probe reports a member that does not answer.
    return undefined;
  }
}
