// Usage and costs as the API describes them. Amounts are decimal numbers as text, so that no cent is lost.

import type { Api } from '../../api/description';
import { get } from '../../api/request';
import { count, size } from '../../parts/format';

export type Line = Api['CostLine'];
export type Usage = Api['TenantUsage'];
export type TenantCosts = Api['TenantCosts'];
export type Costs = Api['CostReportResponse'];

/** The document with the prices, in the tenant `default`. */
export const PRICES = { app: 'meridian', doc: 'tenant-cost-allocation' };

export const readCosts = (month: string, tenant: string, signal: AbortSignal): Promise<Costs> => get('/v1/costs', { query: { month, tenant }, signal });

/** `1234.50` as `1,234.50 EUR`. */
export function money(amount: string, currency: string): string {
  const [whole = '', cents] = amount.split('.');
  return `${whole.replace(/\B(?=(\d{3})+$)/g, ',')}${cents ? `.${cents}` : ''} ${currency}`;
}

export const shareOf = (part: string, whole: string): number => (Number(whole) > 0 ? Number(part) / Number(whole) : 0);

export const requestsOf = ({ usage }: TenantCosts): number => (usage ? usage.reads + usage.writes : 0);

const hours = (value: number) => (value >= 10 ? count(Math.round(value)) : value.toFixed(2));

/** What a tenant has used, in words. */
export function usageRows({ reads, writes, received_bytes, sent_bytes, watch_hours, gib_hours, key_hours, work_units }: Usage): [string, string][] {
  return [
    ['Reads', count(reads)],
    ['Writes', count(writes)],
    ['Received', size(received_bytes)],
    ['Sent', size(sent_bytes)],
    ['Open watches', `${hours(watch_hours)} hours`],
    ['Stored data', `${hours(gib_hours)} GiB-hours`],
    ['Keys', `${hours(key_hours)} key-hours`],
    ['Work', `${count(work_units)} units`],
  ];
}

/** The name of a tenant in requests: with its number if another tenant has or can get that name. */
export function selectorOf(tenant: Costs['tenants'][number], costs: Costs): string {
  const isShared = tenant.deleted || costs.tenants.some((other) => other.name === tenant.name && other.number !== tenant.number);
  return isShared ? `${tenant.name}#${tenant.number}` : tenant.name;
}
