# SPDX-License-Identifier: MIT
# Seeded random input: the distributions of choices, the hit rate of a cache, and the fast paths of commands.
if(TARGET transport-resp AND TARGET consensus-raft AND TARGET transport-rest)
  kvs_pytest(cases test_members.py test_eviction.py test_shortcuts.py)
endif()
