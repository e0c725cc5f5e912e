# SPDX-License-Identifier: MIT
# The search commands; conftest.py describes these tests.
if(TARGET command-search AND TARGET transport-resp AND TARGET consensus-raft AND TARGET transport-rest)
  kvs_pytest(cases test_queries.py test_scores.py test_copy.py LABELS short)
  kvs_pytest(servers test_servers.py)
endif()
