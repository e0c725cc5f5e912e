# SPDX-License-Identifier: MIT
# Tests of libkvs-client with real servers.
kvs_programs(test_client_live test_client_documents client_writer LINK kvs::client cmocka)
foreach(test test_client_mock test_client_calls test_client_pages test_client_shared)
  kvs_test(NAME ${test} LABEL integration TIMEOUT 120 LINK kvs::client PkgConfig::NGHTTP2
    SOURCES ${KVS_AREA_DIR}/${test}.c ${KVS_AREA_DIR}/client_mock.c ${KVS_AREA_DIR}/client_mock_grpc.c)
  target_compile_definitions(${test} PRIVATE _GNU_SOURCE) # strcasestr
endforeach()
kvs_scripts(installed.sh live.sh)
kvs_scripts(failover.sh ALONE)
if(TARGET consensus-raft AND TARGET transport-rest AND TARGET transport-grpc)
  kvs_pytest(lanes test_lanes.py)
endif()
# The example shop with a real server.
if(TARGET example-shop AND TARGET service-storage AND TARGET transport-rest)
  kvs_scripts(shop.sh LABELS short)
endif()
