# SPDX-License-Identifier: MIT
# Many clients, and many event loops.
if(TARGET consensus-raft AND TARGET transport-grpc AND TARGET transport-resp)
  kvs_pytest(tickets test_tickets.py LABELS short)
  kvs_pytest(waiting test_waiting.py LABELS short threads)
  kvs_pytest(shares test_cleaning.py test_newcomers.py)
  kvs_pytest(shortages test_shortages.py ARGS -k "not cluster")
  kvs_pytest(shortages_long test_shortages.py ARGS -k cluster LABELS long TIMEOUT 900)
  kvs_pytest(shapes test_shapes.py ALONE LABELS long TIMEOUT 900)
endif()
