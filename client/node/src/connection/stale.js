/** Answers of a member that is cut off from its cluster. */
'use strict';

/** Lets such a member answer from its own data. */
const ALLOW_STALE = { 'Meridian-Allow-Stale': 'true' };
const CUT_OFF = 'MEMBER_CUT_OFF';

/** @param {import('./answer.js').Headers} headers */
function isFromCutOffMember(headers) {
  return headers['meridian-source'] === 'memory' && !('meridian-agent' in headers);
}

module.exports = { ALLOW_STALE, CUT_OFF, isFromCutOffMember };
