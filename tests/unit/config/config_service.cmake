# SPDX-License-Identifier: MIT
if(TARGET service-config-objects)
  foreach(name test_config_documents test_config_merge)
    kvs_test(NAME ${name} LABEL unit SOURCES ${KVS_AREA_DIR}/${name}.c LINK service-config-objects)
  endforeach()
endif()
