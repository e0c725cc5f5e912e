# SPDX-License-Identifier: MIT
# The Redis protocol; see README.md.
if(TARGET transport-resp AND TARGET consensus-raft AND TARGET transport-rest)
  if(NOT KVS_SANITIZE) # it measures the allocator
    kvs_scripts(restarts.py)
  endif()
  kvs_scripts(caches.py compare.py data.py groups.py limits.py scripts.py LABELS short)
  kvs_scripts(crowds.py sessions.py LABELS short threads)
  kvs_scripts(cluster.sh ALONE)
endif()
