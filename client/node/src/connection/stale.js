/** Answers of a member that is cut off from its cluster. */
'use strict';

const { MeridianError } = require('../errors.js');

/** Lets such a member answer from its own data. */
const ALLOW_STALE = { 'Meridian-Allow-Stale': 'true' };
const CUT_OFF = 'MEMBER_CUT_OFF';

/** @param {import('./answer.js').Headers} headers */
function isFromCutOffMember(headers) {
  return headers['meridian-source'] === 'memory' && !('meridian-agent' in headers);
}

function olderCopy() {
  return new MeridianError('the member is cut off, and has older data than this program', CUT_OFF, 503);
}

module.exports = { ALLOW_STALE, CUT_OFF, isFromCutOffMember, olderCopy };
