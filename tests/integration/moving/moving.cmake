# SPDX-License-Identifier: MIT
# kvsctl redis; see README.md.
if(TARGET transport-resp AND TARGET consensus-raft AND TARGET transport-rest)
  kvs_scripts(files.py live.py deployments.py meanwhile.py model.py LABELS short)
endif()
