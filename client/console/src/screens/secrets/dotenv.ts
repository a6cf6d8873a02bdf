// Reads a `.env` file as `meridian secret import env` does. This happens in the browser, so that the values leave it only to be stored.
//
// The package `dotenv` would cut an unquoted password at `#`, and skip lines that it does not understand.

const BLANK = /(?:\s|#.*)*/y;
const NAME = /(?:export[ \t]+)?([^\s="']+)[ \t]*=/y;
const QUOTED = /[^\S\n]*("(?:[^"\\]|\\[^])*"|'(?:[^'\\]|\\[^])*'|`[^`]*`)[^\S\n]*(?:#.*)?(?=\n|$)/y;
const LINE = /[^\n]*/y;
/** A number or boolean that an invisible character turns into text. Elsewhere, joiners belong to words and emoji. */
const isDisguised = (value: string) => /\p{Cf}/u.test(value) && /^[\s\p{Cf}]*(?:true|false|-?\d+(?:\.\d+)?)[\s\p{Cf}]*$/u.test(value);

/** What follows a backslash within each kind of quotes. Other backslashes stay. */
const ESCAPES: Record<string, Record<string, string>> = {
  "'": { '\\': '\\', "'": "'" },
  '"': { '\\': '\\', "'": "'", '"': '"', n: '\n', r: '\r', t: '\t', a: '\x07', b: '\b', f: '\f', v: '\v' },
};

const unquote = (text: string) => text.slice(1, -1).replace(/\\([^])/g, (whole, letter: string) => ESCAPES[text.charAt(0)]?.[letter] ?? whole);
const unquoteLikeNode = (text: string) => (text.startsWith('"') ? text.replaceAll('\\n', '\n').replaceAll('\\r', '\r') : text).slice(1, -1);

/** The variables of a file, or none and its first fault. The fault never quotes the file. The package `dotenv` reads `ambiguous` ones differently. */
export function parseDotenv(file: string): { variables: Map<string, string>; ambiguous?: Set<string>; fault?: string } {
  const text = file.replace(/\r\n?/g, '\n');
  const variables = new Map<string, string>();
  const ambiguous = new Set<string>();
  let position = 0;
  function take(pattern: RegExp): string | undefined {
    pattern.lastIndex = position;
    const found = pattern.exec(text);
    position += found?.[0].length ?? 0;
    return found?.at(-1);
  }
  const fail = (why: string) => ({ variables: new Map<string, string>(), fault: `Line ${text.slice(0, position).split('\n').length} ${why}.` });

  for (take(BLANK); position < text.length; take(BLANK)) {
    const name = take(NAME);
    if (!name) return fail('is not NAME=VALUE');
    const quoted = take(QUOTED);
    const plain = (take(LINE) ?? '').replace(/\s#.*/, '').trim();
    if (/^["'`]/.test(plain)) return fail('lacks its closing quote, or has text after it');
    if (/\p{Cf}/u.test(name) || isDisguised(plain)) return fail('contains an invisible character; remove it, or put the value in quotes');
    variables.set(name, quoted ? unquote(quoted) : plain);
    if (quoted ? unquote(quoted) !== unquoteLikeNode(quoted) : plain.includes('#')) ambiguous.add(name);
  }
  return { variables, ambiguous };
}
