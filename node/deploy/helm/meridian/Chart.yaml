apiVersion: v2
name: meridian
description: A replicated store for configuration, secrets and feature flags
type: application
version: 0.5.0
appVersion: 0.5.0
annotations:
  artifacthub.io/license: Apache-2.0
kubeVersion: ">=1.25.0-0"
