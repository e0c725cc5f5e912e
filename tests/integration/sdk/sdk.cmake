# SPDX-License-Identifier: MIT
if(NOT KVS_SANITIZE) # it builds with the flags of a user
  kvs_scripts(template.sh)
endif()
