# SPDX-License-Identifier: MIT
#
# One storage server of a cluster. It keeps partitions in memory, with a journal and snapshots on disk, and
# replicates them to other storage servers. Several servers can share this file:
#
#   kvsd -c etc/storage.yaml --set node.id=storage-2 --set node.data_dir=/srv/kvs/storage-2 \
#        --set plugins.transport.rest.listen=127.0.0.1:9202

node:
  id: storage-1                       # unique in the cluster; cannot be changed later
  rack: ""                            # the zone; replicas are placed in different zones
  data_dir: ${KVS_DATA_DIR:-/var/lib/kvs/storage-1}
  threads: auto                       # event loops; auto: one per processor
  shutdown_timeout: 30s               # how long a graceful shutdown may take
  access:                             # required, like tls, once the servers run on several machines
    #tokens_file: /etc/kvs/tokens     # API tokens: kvsd token new --role writer
    #cluster_secret_file: /etc/kvs/cluster  # the same on every server: openssl rand -hex 32
    insecure: false                   # true lets other machines in without TLS and tokens

plugins:
  transport:
    rest:
      listen: 127.0.0.1:9201            # must be reachable by clients and other servers
      #advertise: http://kvs-1.example.org:9201  # needed behind NAT, or with listen: "*:9201"
      #tls: {certificate: /etc/kvs/server.pem, key: /etc/kvs/server.key, peer_ca: /etc/kvs/ca.pem}
    # Storage servers replicate faster over gRPC. They use it only if it has the same host name as rest, and
    # if either both or neither have TLS.
    grpc:
      listen: 127.0.0.1:0               # port 0 selects a free one
      #advertise: grpc://kvs-1.example.org:9301  # with tls: grpcs://
      #tls: {certificate: /etc/kvs/server.pem, key: /etc/kvs/server.key, peer_ca: /etc/kvs/ca.pem}
    #resp: {listen: 127.0.0.1:6379}   # the Redis protocol: install kvs-redis, and uncomment the next two lines, too
  #procedure: {redis: {}}
  #command: {json: {}, search: {}}
  compression:
    lz4: {}
    zlib: {level: 6}
  persistence:
    wal:
      sync: always                      # acknowledged writes are on disk
      segment_size: 64MiB
      snapshot_interval: 60s
      keep_size: 1GiB                   # journal kept for clients that catch up with changes,
      keep_time: 24h                    # and its maximum age
  index:
    btree: {}
    hash: {}
  service:
    storage:
      metadata: [127.0.0.1:9200]      # all metadata servers, tried in order
      #replication: {transport: rest}  # between storage servers, even if they have grpc
      memory_limit: 0                 # above it, writes fail with status 507; 0: 3/4 of a container's limit, or none
