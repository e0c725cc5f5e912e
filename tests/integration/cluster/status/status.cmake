# SPDX-License-Identifier: MIT
# What the status says about servers, plugins, keys and archives.
if(TARGET consensus-raft AND TARGET service-backup AND TARGET transport-resp AND TARGET procedure-transfer)
  kvs_pytest(files test_files.py LABELS short threads)
  kvs_pytest(plugins test_plugins.py test_databases.py)
  kvs_pytest(quorum test_quorum.py)
  if(TARGET transport-grpc)
    kvs_pytest(refusals test_refusals.py)
  endif()
  kvs_pytest(restores test_restores.py LABELS short)
  kvs_pytest(served test_served.py LABELS short threads)
  kvs_pytest(slips test_slips.py)
  kvs_pytest(stops test_stops.py)
endif()
