# SPDX-License-Identifier: MIT
if(NOT KVS_SANITIZE) # it builds with the flags of a user
  kvs_scripts(template.sh)
endif()
if(TARGET consensus-raft AND NOT KVS_SANITIZE AND NOT KVS_COVERAGE AND NOT KVS_PROFILE)
  kvs_pytest(lease test_lease.py) # it links libkvs-support.a without their flags
  if(TARGET procedure-redis)
    kvs_pytest(authors test_authors.py)
  endif()
endif()
