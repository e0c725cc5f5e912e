# SPDX-License-Identifier: MIT
if(NOT TARGET redis-protocol)
  return()
endif()

kvs_plugin(KIND transport NAME resp
  SOURCES resp.c conn.c socket.c session.c call.c job.c multi.c gaps.c blocked.c subscriber.c
    describe.c slowlog.c stats.c survey.c
    lines.c clearance.c rounds.c backlog.c tracking.c loops.c monitor.c inherit.c local.c about.c clients.c ../listen.c ../tls_files.c
  LIBS redis-protocol PkgConfig::GNUTLS)
