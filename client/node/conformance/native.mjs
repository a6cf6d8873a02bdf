/** The context of the scenario about native types, in several forms. */

class User {
  #plan = 'PRO';

  get plan() {
    return this.#plan;
  }
}

const FIRST = {
  targetingKey: 1234567890123456789n,
  created: new Date('2024-06-01'),
  user: new Map([['plan', 'PRO']]),
  groups: new Set(['staff']),
  device: '00000000-0000-0000-0000-000000000007',
  amount: 19.5,
};

export const CONTEXTS = [FIRST, { ...FIRST, user: new User(), created: 1717200000000n }, new Map(Object.entries(FIRST))];
