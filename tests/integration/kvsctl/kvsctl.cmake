# SPDX-License-Identifier: MIT
# Tests of the command line.
kvs_scripts(transcripts.sh backup.sh config.sh completion.sh contexts.sh interrupted.sh import.sh
  import_damaged.py delete.sh queries.sh lock.sh watch.sh recipes.sh restore_far.sh)
kvs_scripts(backup_cluster.sh ALONE)
kvs_scripts(operations.sh ALONE LABELS long) # six servers and their clocks
kvs_pytest(floor test_floor.py)
kvs_pytest(guesses test_guesses.py)
if(LUA_FOUND)
  kvs_pytest(losses test_losses.py)
endif()
