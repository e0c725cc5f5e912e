# SPDX-License-Identifier: MIT
kvs_plugin(KIND service NAME dashboard
  SOURCES dashboard.c pages.c session.c guests.c tokens.c users.c others.c cluster.c pass.c runs.c fill.c room.c rows.c load.c leaders.c leftovers.c
  LIBS kvshash kvs-load kvs-download PkgConfig::JANSSON PkgConfig::SODIUM PkgConfig::ZLIB Threads::Threads ${CMAKE_DL_LIBS})
if(TARGET service-dashboard-objects)
  # Installed pages, else those of this checkout.
  file(RELATIVE_PATH beside ${CMAKE_INSTALL_FULL_LIBDIR}/kvs/plugins ${CMAKE_INSTALL_FULL_DATADIR}/kvs/dashboard)
  target_compile_definitions(service-dashboard-objects PRIVATE
    KVS_DASHBOARD_BESIDE="${beside}"
    KVS_DASHBOARD_PAGES="${CMAKE_INSTALL_FULL_DATADIR}/kvs/dashboard"
    KVS_DASHBOARD_BUILT="${PROJECT_SOURCE_DIR}/dashboard/dist")
endif()
