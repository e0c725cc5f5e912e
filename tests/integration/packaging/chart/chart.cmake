# SPDX-License-Identifier: MIT
# The Helm chart on a real API server of Kubernetes. deploy/tests/live runs its pods.
kvs_scripts(upgrades.py LABELS long TIMEOUT 900)
kvs_pytest(floor test_floor_guard.py)
