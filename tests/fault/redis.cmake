# SPDX-License-Identifier: MIT
if(TARGET procedure-redis-objects)
  kvs_test(NAME test_redis_attempts LABEL fault SOURCES ${KVS_AREA_DIR}/test_redis_attempts.c
    LINK procedure-redis-objects)
  kvs_test(NAME test_redis_strangers LABEL fault SOURCES ${KVS_AREA_DIR}/test_redis_strangers.c
    LINK procedure-redis-objects)
endif()
