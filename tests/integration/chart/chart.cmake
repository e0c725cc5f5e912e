# SPDX-License-Identifier: MIT
# The Helm chart on a real API server of Kubernetes. `packaging/dev chart` runs its pods.
kvs_scripts(upgrades.py LABELS long TIMEOUT 900)
