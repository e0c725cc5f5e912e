# SPDX-License-Identifier: MIT
#
# Settings of the download. Keep this line: without it, `start` turns the Redis protocol on by itself.
#
# Edit this file, or add files of your own to the folder standalone.d beside it. Use absolute paths.
#
#   ./start --check
#   ./start --print-config
#   bin/kvsd --help-plugin persistence-wal    all settings of a plugin, with defaults and limits
#
# Write sizes as 64MiB and durations as 250ms. ${NAME:-default} is replaced by an environment variable.

node:
  id: standalone-1                    # cannot be changed later; `start --join` replaces this one by a unique id
  data_dir: ${KVS_DATA_DIR:-/var/lib/kvs/standalone}  # `start` sets the variable to the folder data
  threads: auto                       # event loops; auto: one per processor
  log: {level: warn}
  access:                             # without tokens, every client on this machine is an administrator: see README
    insecure: false                   # true lets other machines in without TLS and tokens

plugins:
  transport:
    rest:
      listen:                         # port 0 selects a free one
        - ${KVS_IP:-127.0.0.1}:9200
        - ${KVS_IP:-127.0.0.1}:9207/dashboard
    grpc:
      listen: 127.0.0.1:0             # a free port: other clients need a fixed one, such as 127.0.0.1:9300
    # The Redis protocol. `start` moves only this default address: to a KVS_IP on loopback, or to a free port if it is taken.
    resp: {listen: 127.0.0.1:6379}
  procedure: {redis: {}}
  command: {json: {}, search: {}}
  compression:
    lz4: {}
    zlib: {level: 6}
  persistence:
    wal:
      sync: always                    # acknowledged writes are on disk
      keep_size: 1GiB                 # journal kept for clients that catch up with changes,
      keep_time: 24h                  # and its maximum age
  index:
    btree: {}
    hash: {}
  consensus:
    raft:
      #listen: ${KVS_IP:-127.0.0.1}:9310  # lets other servers join this one
  service:
    metadata: {cluster_name: standalone, session_timeout: 3s}
    storage: {}
    dashboard: {}                     # add users: bin/kvsd user new alice --role admin
    # Scheduled backups, and restores to any moment. Choose another disk, or use S3 as in metadata.yaml.
    #backup: {to: /mnt/backups/kvs, keep: 14d}
