# SPDX-License-Identifier: MIT
# Who may connect and call, on all three transports of real servers.
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-grpc AND TARGET transport-resp)
  kvs_scripts(doors.py trail.py LABELS short)
endif()
