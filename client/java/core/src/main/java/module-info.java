/** Live configuration, secrets, feature flags and keys from Meridian. */
@SuppressWarnings("module") // The evaluator is built after this module.
module io.meridian.config {
  requires static java.logging;

  exports io.meridian.config;
  exports io.meridian.config.rules to io.meridian.config.evaluator;
}
