# SPDX-License-Identifier: MIT
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-rest)
  kvs_pytest(forms test_forms.py test_starts.py LABELS short threads)
  kvs_pytest(turns test_turns.py test_positions.py)
  kvs_pytest(queries test_queries.py LABELS threads)
  kvs_pytest(rivals test_rivals.py)
  kvs_pytest(early test_early.py)
  kvs_pytest(holds test_holds.py ALONE)
endif()
