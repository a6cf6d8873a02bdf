#!/bin/sh
# Starts the adapter from the folder of its build, with CONFORMANCE_EVALUATOR=none without the optional evaluator.
classes=
for jar in "$1"/*.jar; do
  case $CONFORMANCE_EVALUATOR:$jar in
    none:*/meridian-config-evaluator-*) ;;
    *) classes=$classes${classes:+:}$jar ;;
  esac
done
exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$classes" io.meridian.config.conformance.Adapter
