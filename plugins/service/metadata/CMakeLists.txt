# SPDX-License-Identifier: MIT
include_directories(${CMAKE_CURRENT_SOURCE_DIR})
kvs_plugin(KIND service NAME metadata LIBS kvs-definition jansson PkgConfig::SODIUM
  SOURCES metadata.c propose.c lead.c monitor.c lease.c members.c reach.c guide.c map.c
    tables/tables.c tables/rename.c tables/warnings.c tables/databases.c
    replicas.c cluster.c tokens.c peers.c admin.c grow.c quorum.c join.c page.c
    claim.c clocks.c setback.c rebuild.c levels.c methods.c schemas.c
    plan/advice.c plan/census.c plan/planner.c plan/steer.c plan/survey.c plan/upkeep.c
    plan/together.c plan/voters.c plan/zones.c
    restore/begin.c restore/commands.c restore/finish.c restore/judge.c restore/pilot.c restore/warnings.c
    restore/claims.c restore/owners.c restore/place.c
    split/estimate.c split/pilot.c split/request.c split/view.c
    status/archives.c status/events.c status/evidence.c status/sideline.c status/health.c
    status/health_quorum.c status/kept.c status/outages.c status/traffic.c
    status/archived.c status/checkups.c status/plugins.c status/stops.c
    machine/state.c machine/lines.c machine/spec.c machine/settings.c machine/nodes.c machine/alter.c
    machine/election.c machine/fitness.c machine/placement.c machine/spread.c machine/moves.c machine/jobs.c
    machine/growth.c machine/trust.c machine/eras.c machine/origin.c machine/rebuild.c machine/guided.c
    machine/marks.c machine/split.c machine/standing.c machine/roster.c machine/kept.c
    machine/rename.c machine/save.c machine/load.c)
