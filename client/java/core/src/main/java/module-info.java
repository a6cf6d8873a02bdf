/** Live configuration, secrets, feature flags and keys from Meridian. */
module io.meridian.config {
  exports io.meridian.config;

  uses io.meridian.config.FlagEvaluator;
}
