// The members of the cluster, its verdict and its activity.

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
