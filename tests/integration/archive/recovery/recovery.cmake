# SPDX-License-Identifier: MIT
# What a recovery loses, reads and says, also when something else goes wrong.
if(TARGET consensus-raft AND TARGET service-backup AND TARGET service-storage AND TARGET transport-rest)
  kvs_pytest(archive test_archive.py LABELS threads)
  kvs_pytest(unreadable test_unreadable.py)
  kvs_pytest(job test_job.py)
  kvs_pytest(cost_long test_cost.py LABELS long TIMEOUT 900)
  foreach(part 0 1 2 3)
    kvs_pytest(generated_${part}_long test_generated.py LABELS long TIMEOUT 1800 ARGS -k part${part})
  endforeach()
endif()
