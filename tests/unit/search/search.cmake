# SPDX-License-Identifier: MIT
if(TARGET command-search)
  kvs_test(NAME test_search_index LABEL unit SOURCES ${KVS_AREA_DIR}/test_search_index.c LINK command-search-objects)
endif()
