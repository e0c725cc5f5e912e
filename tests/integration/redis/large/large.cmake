# SPDX-License-Identifier: MIT
# Backlogs and values that exceed a reply or an item, and servers with many keys; see ../README.md.
if(TARGET transport-resp AND TARGET consensus-raft AND TARGET transport-rest AND TARGET transport-grpc)
  kvs_pytest(pages test_pages.py)
  kvs_pytest(values test_values.py)
  kvs_pytest(many_keys test_many_keys.py)
  kvs_pytest(cluster test_cluster.py ALONE)
endif()
