# SPDX-License-Identifier: MIT
if(NOT TARGET redis-protocol)
  return()
endif()

kvs_plugin(KIND transport NAME resp
  SOURCES resp.c
    conn/conn.c conn/socket.c conn/gaps.c conn/backlog.c conn/rounds.c conn/letters.c conn/loan.c
    conn/room.c
    storage/call.c storage/databases.c storage/rights.c storage/holes.c storage/inherit.c storage/job.c storage/need.c storage/numbers.c storage/params.c storage/receipts.c storage/clearance.c storage/survey.c
    storage/lines.c storage/members.c storage/permits.c
    waiting/blocked.c waiting/subscriber.c waiting/tracking.c
    server/about.c server/audit.c server/beliefs.c server/cluster.c server/describe.c server/monitor.c server/slowlog.c server/stats.c server/traffic.c
    session/pump.c session/moves.c session/session.c session/jobs.c session/multi.c session/local.c session/login.c session/caching.c session/clients.c
    session/route.c session/shares.c session/held.c session/ahead.c session/fanout.c session/steps.c session/merge.c
  LIBS kvs::net redis-protocol PkgConfig::GNUTLS)
if(TARGET transport-resp-objects)
  target_include_directories(transport-resp-objects PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
endif()
