# SPDX-License-Identifier: MIT
apiVersion: v2
name: kvs
description: A distributed, durable, in-memory key-value store
type: application
version: 0.12.0
appVersion: 0.12.0
kubeVersion: ">=1.30.0-0"
