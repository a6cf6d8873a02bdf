#!/bin/sh
# Starts the adapter from the folder of its build.
exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$1/*" io.meridian.config.conformance.Adapter
