// Converts failed requests to problems.

import type { ProblemBody } from './protocol';

export const NO_ANSWER: ProblemBody = {
  status: 0,
  code: 'NO_ANSWER',
  message: 'The member does not answer.',
  hint: 'Check that it runs and that you can reach it.',
};

const DENIED = 'You do not have the permission for this.';
/** Errors that the API shares with etcd, in words for people. */
const TEXTS = new Map<unknown, string>([
  ['PERMISSION_DENIED', DENIED],
  // The status of gRPC, which etcd's gateway sends instead of a code.
  [7, DENIED],
  ['AUTH_FAILED', 'The name or the password is wrong.'],
]);

/** The problem that an unsuccessful response describes. */
export async function problemOf(response: Response): Promise<ProblemBody> {
  const text = await response.text().catch(() => '');
  let body: Record<string, unknown> = {};
  try {
    const parsed: unknown = JSON.parse(text);
    if (parsed && typeof parsed === 'object') body = parsed as Record<string, unknown>;
  } catch {
    // A proxy answered with something else than JSON.
  }
  // etcd's gateway has numbers as codes, and the text of an error in `message` or `error`.
  const message = [body.message, body.error].find((one) => typeof one === 'string' && one !== '') as string | undefined;
  const code = typeof body.code === 'string' ? body.code : `HTTP_${response.status}`;
  const own = message?.replace(/^(meridian|etcdserver): /, '') ?? `The server answered with status ${response.status}.`;
  const problem: ProblemBody = { status: response.status, code, message: TEXTS.get(body.code) ?? own };
  if (typeof body.hint === 'string') problem.hint = body.hint;
  if (body.details && typeof body.details === 'object' && !Array.isArray(body.details)) problem.details = body.details as Record<string, string[]>;
  return problem;
}
