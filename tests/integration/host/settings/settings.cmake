# SPDX-License-Identifier: MIT
# Whether a server would start with changed settings.
if(TARGET consensus-raft AND TARGET service-backup AND TARGET transport-resp AND TARGET transport-grpc
    AND TARGET service-config)
  kvs_pytest(check test_check.py LABELS short)
  foreach(role alone joined storage metadata)
    kvs_pytest(${role}_long test_restarts.py LABELS long TIMEOUT 3600 ARGS -k "every and ${role}")
  endforeach()
  kvs_pytest(restarts test_restarts.py TIMEOUT 600 ARGS -k usual)
endif()
