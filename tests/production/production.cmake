# SPDX-License-Identifier: MIT
# The cluster of the manual, and the download: see README.md.
if(TARGET consensus-raft AND TARGET service-backup AND TARGET service-dashboard AND TARGET service-config
    AND TARGET transport-grpc AND TARGET transport-resp AND NOT KVS_SANITIZE)
  kvs_pytest(download test_download.py)
  if(NOT KVS_COVERAGE AND NOT KVS_PROFILE) # the template links libkvs-support.a without their flags
    kvs_pytest(two_loops test_features.py ALONE TIMEOUT 600 ARGS --exitfirst)
    set_property(TEST production_two_loops APPEND PROPERTY ENVIRONMENT KVS_LOOPS=2)
    foreach(part features dashboard cluster_page disks_page region three_regions by_hand)
      kvs_pytest(${part} test_${part}.py ALONE LABELS long TIMEOUT 1800)
    endforeach()
  endif()
endif()
