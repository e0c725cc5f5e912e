# SPDX-License-Identifier: MIT
# More requests than a server can serve.
if(TARGET consensus-raft AND TARGET transport-grpc AND TARGET transport-resp)
  kvs_pytest(queries test_load.py ARGS -k "has_a_kind or (items.query and giving)" ALONE)
  kvs_pytest(kinds test_load.py ARGS -k "not has_a_kind" ALONE LABELS long TIMEOUT 1500)
  kvs_pytest(lanes test_lanes.py)
  set_tests_properties(load_queries load_kinds PROPERTIES RUN_SERIAL ON)
endif()
