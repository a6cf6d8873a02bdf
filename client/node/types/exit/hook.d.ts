export type Session = import("../session.js").Session;
/** @param {Session} session */
export function closeAtExit(session: Session): void;
/** @param {Session} session */
export function forgetAtExit(session: Session): void;
