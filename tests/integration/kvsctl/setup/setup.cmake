# SPDX-License-Identifier: MIT
# What kvsctl setup writes and refuses. Its clusters run in tests/production.
if(TARGET consensus-raft AND TARGET service-dashboard AND TARGET transport-grpc AND TARGET transport-resp)
  kvs_pytest(files test_folder.py test_apply.py ARGS -k "not killed")
  kvs_pytest(kills test_apply.py LABELS long ARGS -k killed)
  kvs_pytest(chains test_chains.py LABELS long TIMEOUT 900)
endif()
