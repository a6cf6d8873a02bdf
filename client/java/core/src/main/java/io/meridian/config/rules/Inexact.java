package io.meridian.config.rules;

/** The result could differ from that of a member, so the client asks one. */
final class Inexact extends RuntimeException {
  private static final long serialVersionUID = 1;

  Inexact() {
    super(null, null, false, false);
  }
}
