import js from '@eslint/js';

const GLOBALS = `AbortController AbortSignal Buffer URL URLSearchParams clearImmediate clearInterval clearTimeout
  console fetch performance process setImmediate setInterval setTimeout`.split(/\s+/);

export default [
  { ignores: ['types/'] },
  js.configs.recommended,
  {
    languageOptions: { globals: Object.fromEntries(GLOBALS.map((name) => [name, 'readonly'])) },
    rules: { eqeqeq: 'error', 'no-var': 'error', 'prefer-const': 'error' },
  },
  { files: ['**/*.js'], languageOptions: { sourceType: 'commonjs' }, rules: { strict: ['error', 'global'] } },
];
