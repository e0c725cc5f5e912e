# SPDX-License-Identifier: MIT
if(TARGET command-json)
  kvs_test(NAME test_json_work LABEL unit SOURCES ${KVS_AREA_DIR}/test_json_work.c LINK command-json-objects kvs-mock)
endif()
kvs_test(NAME test_forms LABEL unit SOURCES ${KVS_AREA_DIR}/test_forms.c LINK kvs-encodings kvs-forms kvs-mock)
