# SPDX-License-Identifier: MIT
# Tables and their items over REST, with one real server; see tests/lib/server.sh.
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-rest)
  kvs_scripts(lists.sh backup.sh history.sh LABELS short)
  kvs_scripts(items.sh waits.sh changes.sh streams.sh batches.sh settings.sh LABELS short threads)
  kvs_scripts(abandoned.py LABELS short threads)
  kvs_scripts(passes.sh drops.sh versions.py edges.py)
  kvs_programs(pass_writer drop_writer LINK kvsd-process)
endif()
