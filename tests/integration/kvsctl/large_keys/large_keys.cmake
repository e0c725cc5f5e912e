# SPDX-License-Identifier: MIT
# Large keys leave and arrive whole; conftest.py describes these tests.
if(TARGET transport-resp AND TARGET procedure-notebook AND TARGET consensus-raft AND TARGET transport-rest)
  kvs_pytest(roads test_roads.py ARGS --packing=blocks)
  kvs_pytest(cases test_check.py test_files.py test_selection.py ARGS --packing=blocks LABELS short)
  kvs_pytest(without_redis test_without_redis.py)
  kvs_pytest(moment test_moment.py)
  kvs_pytest(alone test_alone.py ARGS --packing=blocks)
  kvs_pytest(roads_long test_roads.py test_selection.py test_sizes.py ARGS --seeds=8 --packing=blocks LABELS long TIMEOUT 1800)
  kvs_pytest(leaves_long test_roads.py test_check.py test_files.py test_selection.py test_alone.py
    ARGS -m "not blocks" LABELS long TIMEOUT 900)
endif()
