# SPDX-License-Identifier: MIT
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-rest)
  kvs_pytest(model test_model.py LABELS short threads)
  kvs_pytest(cases test_cases.py LABELS short)
  kvs_pytest(cluster test_cluster.py ALONE)
  kvs_pytest(lean test_lean.py)
endif()
