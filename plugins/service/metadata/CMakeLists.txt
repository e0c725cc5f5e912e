# SPDX-License-Identifier: MIT
kvs_plugin(KIND service NAME metadata LIBS jansson PkgConfig::SODIUM
  SOURCES metadata.c propose.c lead.c monitor.c lease.c members.c reach.c guide.c traffic.c map.c health.c
    events.c outages.c tables.c replicas.c cluster.c tokens.c peers.c admin.c grow.c quorum.c join.c page.c
    archives.c levels.c methods.c schemas.c
    machine/state.c machine/lines.c machine/spec.c machine/settings.c machine/nodes.c machine/alter.c
    machine/election.c machine/placement.c machine/spread.c machine/moves.c machine/jobs.c
    machine/growth.c machine/save.c machine/load.c)
