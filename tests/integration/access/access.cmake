# SPDX-License-Identifier: MIT
# Who may connect and call, on all three transports of real servers.
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-grpc AND TARGET transport-resp)
  kvs_scripts(doors.py trail.py viewers.py replacing.py verdicts.py leavers.py slow_entries.py LABELS short)
  kvs_scripts(cut_off.py)
  kvs_pytest(rotation test_rotation.py LABELS short threads)
  kvs_scripts(foreign_tokens.sh LABELS short)
  kvs_plugin(KIND service NAME shelves SOURCES ${PROJECT_SOURCE_DIR}/sdk/template/guarded/shelves.c NO_INSTALL
    OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/guarded)
  if(TARGET access-oidc AND TARGET access-ldap)
    kvs_scripts(callers.sh)
    kvs_pytest(restrictions test_restrictions.py LABELS short)
    kvs_pytest(flags test_flags.py LABELS short)
    kvs_pytest(teams test_teams.py LABELS short)
    kvs_pytest(stalls test_stalls.py)
    kvs_pytest(providers test_providers.py LABELS short threads)
    kvs_pytest(certificates test_routine.py LABELS short threads
      ARGS -k "transports and (expiry or revocation) and certificate")
    kvs_pytest(routine test_routine.py LABELS long TIMEOUT 900 ARGS -k libraries)
  endif()
endif()
