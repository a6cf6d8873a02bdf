// Rules of a flag as the fields of a form. What the form does not show stays as it is.

import { read, write } from '../../api/json';
import { localTime, pretty } from '../../parts/format';
import { conditionOf, type ConditionForm, conditionText, faultOfCondition, formOfCondition } from './condition';
import { isNamed, type Rule } from './flag';

export interface RuleForm {
  /** Identifies the rule while its name is typed. */
  id: number;
  /** Empty if nobody has named the rule. */
  name: string;
  /** The identifier of the rule while it has no name. */
  generated: string;
  enables: boolean;
  condition: ConditionForm;
  result: 'serve' | 'split' | 'logic';
  serve: string;
  split: { variant: string; weight: string }[];
  /** JSON logic. */
  logic: string;
  /** In percent; empty for everybody. */
  percent: string;
  /** A share that grows: local times without a zone, as browsers show them. */
  ramp: { at: string; percent: string }[];
  /** The rule before it was changed, as JSON; empty for a new one. */
  source: string;
}

/** `2026-12-01T08:00:00Z` */
export const universalTime = (local: string): string => new Date(local).toISOString().replace('.000Z', 'Z');

export function formOfRule(rule: Rule, id = 0): RuleForm {
  return {
    id,
    name: isNamed(rule) ? rule.name : '',
    generated: isNamed(rule) ? '' : rule.name,
    enables: rule.enabled !== false,
    condition: formOfCondition(rule.if),
    result: rule.serve !== undefined ? 'serve' : rule.split ? 'split' : 'logic',
    serve: rule.serve ?? '',
    split: (rule.split ?? []).map(([variant, weight]) => ({ variant, weight: String(weight) })),
    logic: rule.logic === undefined ? '' : pretty(write(rule.logic)),
    percent: rule.percent === undefined || rule.percent === null ? '' : String(rule.percent),
    ramp: (rule.ramp ?? []).map((step) => ({ at: localTime(step.at), percent: String(step.percent) })),
    source: write(rule),
  };
}

/** Pending changes are merged by the names of their rules, so two people must not get the same one. */
export const generateName = (): string => `rule-${1_000 + Math.floor(Math.random() * 9_000)}`;

export const nameOf = ({ name, generated }: RuleForm): string => name.trim() || generated;

/** The users to whom a rule applies, in words. */
export const audienceOf = (rule: Pick<Rule, 'if'>): string => (rule.if === undefined ? 'everybody' : conditionText(rule.if));

/** What follows the word "rule": its name, or `for country is US` if nobody has named it. */
export const titleOf = (rule: Rule): string => (isNamed(rule) ? rule.name : `for ${audienceOf(rule)}`);

/** A new rule, which nobody matches by accident: it has a condition to fill in. */
export function newRule(variant: string): RuleForm {
  const rule = { ...formOfRule({ name: generateName(), serve: variant }, Math.random()), source: '' };
  return { ...rule, condition: { join: 'all', tests: [{ attribute: '', comparison: 'equals', value: '', type: '' }], json: '' } };
}

/** Whether a rule has no condition, so that only its share limits it. */
export const isGeneral = ({ condition, result }: RuleForm): boolean => condition.tests.length === 0 && !condition.json && result !== 'logic';

const same = (one: unknown, other: unknown) => JSON.stringify(one) === JSON.stringify(other);

/** Their rules with those that the user has added; `undefined` if the user has changed others, too. */
export function withAdded(before: RuleForm[], mine: RuleForm[], theirs: RuleForm[]): RuleForm[] | undefined {
  if (!same(mine.filter(({ source }) => source), before)) return undefined;
  const all = [...theirs];
  for (const [place, rule] of mine.entries()) {
    if (rule.source) continue;
    // It stays before the same rule, such as a rollout.
    const next = mine.slice(place).find(({ source }) => source);
    const at = all.findIndex((one) => !!next && nameOf(one) === nameOf(next));
    all.splice(at < 0 ? all.length : at, 0, rule);
  }
  return all;
}

export function ruleOf(form: RuleForm): Rule {
  const source = form.source ? (read(form.source) as Rule) : undefined;
  const before = source && formOfRule(source);
  const { if: condition, serve: _serve, split: _split, logic: _logic, percent: _percent, ramp, enabled: _enabled, ...others } = source ?? { name: '' };
  // The form can express a condition in another way. It is only written if somebody has changed it.
  const wanted = before && same(before.condition, form.condition) ? condition : conditionOf(form.condition);
  return {
    ...others,
    name: nameOf(form),
    ...(wanted !== undefined && { if: wanted }),
    ...(form.result === 'serve' && { serve: form.serve }),
    ...(form.result === 'split' && { split: form.split.map(({ variant, weight }): [string, number] => [variant, Number(weight)]) }),
    ...(form.result === 'logic' && { logic: read(form.logic) }),
    ...(form.ramp.length === 0 && form.percent.trim() !== '' && { percent: Number(form.percent) }),
    ...(form.ramp.length > 0 && {
      ramp: before && same(before.ramp, form.ramp) ? (ramp ?? []) : form.ramp.map((step) => ({ at: universalTime(step.at), percent: Number(step.percent) })),
    }),
    ...(!form.enables && { enabled: false }),
  };
}

const isShare = (text: string) => text.trim() !== '' && Number(text) >= 0 && Number(text) <= 100;

/** What is missing in a rule; empty if it is complete. The server checks everything else. */
export function faultOf(form: RuleForm, names: readonly string[]): string {
  if (!nameOf(form)) return 'The rule needs a name.';
  if (names.filter((name) => name === nameOf(form)).length > 1) return `There are two rules with the name ${nameOf(form)}.`;
  if (form.result === 'split') {
    if (form.split.length === 0) return 'Add a variant.';
    if (!form.split.every(({ weight }) => /^\d+$/.test(weight.trim()))) return 'Shares of variants are whole numbers.';
  }
  if (form.result === 'serve' && !form.serve) return 'Choose a variant.';
  if (form.percent.trim() && !isShare(form.percent)) return 'Type a share from 0 to 100.';
  if (!form.ramp.every(({ at, percent }) => at && isShare(percent))) return 'Each step needs a time and a share from 0 to 100.';
  if (form.result === 'logic') {
    try {
      JSON.parse(form.logic);
    } catch (error) {
      return `The logic is not valid JSON: ${String(error).replace('SyntaxError: ', '')}`;
    }
  }
  return faultOfCondition(form.condition);
}
