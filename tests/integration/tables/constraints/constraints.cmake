# SPDX-License-Identifier: MIT
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-rest AND TARGET service-backup
   AND TARGET procedure-redis AND TARGET procedure-transfer)
  kvs_pytest(checks test_checks.py test_previous.py LABELS threads)
  set(choice "")
  if(KVS_SANITIZE STREQUAL tsan) # that test measures memory, and takes minutes there
    set(choice ARGS -k "not fit_into_little_memory")
  endif()
  kvs_pytest(unique test_unique.py LABELS threads ${choice})
  kvs_pytest(duplicates test_duplicates.py)
endif()
