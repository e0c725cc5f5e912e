# SPDX-License-Identifier: MIT
#
# A standalone server: metadata, storage and the dashboard in one process. It listens on loopback only.
#
#   kvsd -c etc/standalone.yaml
#   kvsd -c etc/standalone.yaml --set node.data_dir=/srv/kvs --set plugins.transport.rest.listen=127.0.0.1:0
#   kvsd --check etc/standalone.yaml
#   kvsd --help-plugin persistence-wal        all settings of a plugin, with defaults and limits
#
# Write sizes as 64MiB and durations as 250ms. ${NAME:-default} is replaced by an environment variable.

node:
  id: standalone-1                    # unique in the cluster; cannot be changed later
  data_dir: ${KVS_DATA_DIR:-/var/lib/kvs/standalone}
  threads: auto                       # event loops; auto: one per processor
  shutdown_timeout: 30s               # how long a graceful shutdown may take
  log: {level: info}
  access:                             # without tokens, every client on this machine is an administrator
    #tokens_file: /etc/kvs/tokens     # kvsd token new --role writer --tables 'orders-*'
    insecure: false                   # true lets other machines in without TLS and tokens

plugins:
  transport:
    rest:
      listen:                         # port 0 selects a free one; the log and endpoints.json name it
        - 127.0.0.1:9200
        - 127.0.0.1:9207/dashboard    # the web pages: http://127.0.0.1:9207
      #tls: {certificate: /etc/kvs/server.pem, key: /etc/kvs/server.key, client_ca: /etc/kvs/clients.pem}
    grpc:                             # the same API over gRPC, also used by the client library: see sdk/proto
      listen: 127.0.0.1:0             # a free port: other clients need a fixed one, such as 127.0.0.1:9300
    #resp: {listen: 127.0.0.1:6379}   # the Redis protocol: install kvs-redis, and uncomment the next two lines, too
  #procedure: {redis: {}}
  #command: {json: {}, search: {}}
  compression:
    lz4: {}
    zlib: {level: 6}
  persistence:
    wal:
      sync: always                    # acknowledged writes are on disk
      segment_size: 64MiB
      snapshot_interval: 60s
      keep_size: 1GiB                 # journal kept for clients that catch up with changes,
      keep_time: 24h                  # and its maximum age
  index:
    btree: {}
    hash: {}
  consensus:
    raft: {}                          # a single voter. For others to join (join.yaml): {listen: 127.0.0.1:9310}
  service:
    metadata: {cluster_name: standalone, session_timeout: 3s}
    storage: {}
    dashboard: {}                     # add users: kvsd user new alice --role admin --file DATA_DIR/users
    # Scheduled backups, and restores to any point in time. Mount another disk there, or use S3 as in metadata.yaml.
    #backup: {to: /var/lib/kvs/archive, keep: 14d}
