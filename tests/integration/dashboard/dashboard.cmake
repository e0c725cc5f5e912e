# SPDX-License-Identifier: MIT
kvs_scripts(units.sh)
if(TARGET service-dashboard AND TARGET service-storage AND TARGET transport-rest)
  kvs_scripts(pages.sh runs.sh LABELS short)
  if(TARGET consensus-raft)
    kvs_scripts(cluster.sh ALONE LABELS long)
  endif()
endif()
