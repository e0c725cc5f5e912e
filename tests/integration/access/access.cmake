# SPDX-License-Identifier: MIT
# Who may connect and call, on all three transports of real servers.
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-grpc AND TARGET transport-resp)
  kvs_scripts(doors.py trail.py viewers.py replacing.py verdicts.py leavers.py slow_entries.py LABELS short)
  kvs_scripts(cut_off.py)
  kvs_scripts(foreign_tokens.sh LABELS short)
  if(TARGET access-oidc AND TARGET access-ldap)
    kvs_scripts(callers.sh)
  endif()
endif()
