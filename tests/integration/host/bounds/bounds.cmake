# SPDX-License-Identifier: MIT
# The memory of requests in progress.
if(TARGET consensus-raft AND TARGET transport-grpc AND TARGET transport-resp)
  kvs_pytest(neighbours test_neighbours.py)
  kvs_pytest(crowds test_crowds.py)
  kvs_pytest(results test_results.py)
  kvs_pytest(restore test_restore.py)
  kvs_pytest(table test_largest.py ARGS -k has_a_row LABELS short)
  kvs_pytest(largest test_largest.py ARGS -k "not has_a_row" ALONE LABELS long TIMEOUT 3000)
endif()
