import assert from 'node:assert/strict';
import { test } from 'node:test';

import { z } from 'zod';

import { InvalidDocument } from '../src/index.js';
import { fieldTexts, parseJson } from '../src/live/json.js';
import { parseDocument } from '../src/live/parse.js';

test('integers are never rounded', () => {
  const text =
    '{"a":9007199254740993,"b":"9007199254740993","c":[-9007199254740992,1.12345678901234567],"d":1e300,"\\"e\\\\":2}';
  assert.deepEqual(parseJson(text), {
    a: 9007199254740993n,
    b: '9007199254740993',
    c: [-9007199254740992n, 1.1234567890123457],
    d: 1e300,
    '"e\\': 2,
  });
});

test('the texts of fields are found', () => {
  const text = '{ "a" : {"b":[1.10,"}",{}],"c":"\\"]"} , "d\\"":null,"e":[],"f":-1}';
  assert.deepEqual(fieldTexts(text), { a: '{"b":[1.10,"}",{}],"c":"\\"]"}', 'd"': 'null', e: '[]', f: '-1' });
  assert.deepEqual(fieldTexts('{}'), {});
});

test('errors have the pointer and no value, also those of asynchronous parsers', async () => {
  const schema = z.object({ pool: z.object({ size: z.number() }) });
  const later = z.object({ 'a/b': z.string().refine(async (text) => text === 'fine') });
  /** @type {(text: string, parser: import('../src/live/parse.js').Parser<any>) => Promise<unknown>} */
  const parse = (text, parser) => parseDocument({ text, masked: [] }, 'limits', parser);
  assert.deepEqual(await parse('{"pool":{"size":1}}', schema), { pool: { size: 1 } });
  assert.deepEqual(await parse('{"a/b":"fine"}', later), { 'a/b': 'fine' });
  /** @type {[string, import('../src/live/parse.js').Parser<any>, string][]} */
  const cases = [
    ['{"pool":{"size":"confidential"}}', schema, '/pool/size'],
    ['{"pool":{"size":9007199254740993}}', schema, '/pool/size'],
    ['{"pool":"confidential"}', (json) => schema.parse(json), '/pool'],
    ['{"a/b":"confidential"}', later, '/a~1b'],
    ['"confidential"', (json) => assert.fail(json), ''],
    ['"confidential"', async (json) => assert.fail(json), ''],
  ];
  for (const [text, parser, pointer] of cases) {
    await assert.rejects(parse(text, parser), (error) => {
      return (
        error instanceof InvalidDocument && error.pointer === pointer && !`${error.stack}`.includes('confidential')
      );
    });
  }
});

test('a check that never ends rejects its document', async (context) => {
  context.mock.timers.enable({ apis: ['setTimeout'] });
  const parsed = parseDocument({ text: '1', masked: [] }, 'limits', Number, () => new Promise(() => {}));
  context.mock.timers.tick(10_000);
  await assert.rejects(parsed, { code: 'INVALID_DOCUMENT', message: /within 10 s/ });
});
