# SPDX-License-Identifier: MIT
# Small members of Redis collections share items; conftest.py describes these tests.
if(TARGET transport-resp AND TARGET consensus-raft AND TARGET transport-rest)
  kvs_pytest(cases test_format.py test_compare.py LABELS short)
  kvs_pytest(sizes test_costs.py test_packing.py test_fitting.py)
  kvs_pytest(compare_long test_compare.py ARGS --rounds=120 LABELS long TIMEOUT 1800)
endif()
