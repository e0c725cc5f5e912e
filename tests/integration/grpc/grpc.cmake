# SPDX-License-Identifier: MIT
# gRPC clients of other vendors with real servers.
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-rest
    AND TARGET transport-grpc)
  kvs_scripts(python.sh node.sh reasons.sh rights.sh status.sh stop.sh LABELS short)
  kvs_pytest(calls test_services.py test_abuse.py test_calls.py test_documents.py
    test_transactions.py LABELS short)
  if(TARGET service-backup)
    kvs_scripts(table_settings.sh LABELS short)
  endif()
  kvs_scripts(buf.sh readme.sh LABELS long)
  kvs_scripts(leader.sh ALONE LABELS long)
endif()
