# SPDX-License-Identifier: MIT
#
# A server like the standalone one that joins the cluster of another. With two of them, any one of the three may fail.
#
#   KVS_JOIN=https://one:9200 kvsd -c etc/join.yaml
#
# The first server needs plugins.consensus.raft.listen. On several machines, all servers also need public addresses,
# TLS, tokens and the same secret: write that once into join.d, and copy the folder. To try it on one machine:
#
#   HOSTNAME=two KVS_IP=127.0.0.2 KVS_DATA_DIR=/tmp/two KVS_JOIN=127.0.0.1:9200 kvsd -c etc/join.yaml

node:
  id: ${HOSTNAME}                     # unique in the cluster; cannot be changed later
  data_dir: ${KVS_DATA_DIR:-/var/lib/kvs/join}
  access:
    #tokens_file: /etc/kvs/tokens
    #cluster_secret_file: /etc/kvs/cluster  # the same on every server: openssl rand -hex 32
    insecure: false                   # true lets other machines in without TLS and tokens

plugins:
  transport:
    rest:
      listen:
        - ${KVS_IP:-127.0.0.1}:9200
        - ${KVS_IP:-127.0.0.1}:9207/dashboard
      #tls: {certificate: /etc/kvs/server.pem, key: /etc/kvs/server.key, peer_ca: /etc/kvs/ca.pem}
    grpc:
      listen: ${KVS_IP:-127.0.0.1}:0
    #resp: {listen: 127.0.0.1:6379}   # the Redis protocol: install kvs-redis, and uncomment the next two lines, too
  #procedure: {redis: {}}
  #command: {json: {}, search: {}}
  compression:
    lz4: {}
    zlib: {level: 6}
  persistence:
    wal: {}
  index:
    btree: {}
    hash: {}
  consensus:
    raft:
      listen: ${KVS_IP:-127.0.0.1}:9310
      join: true
  service:
    metadata:
      cluster_name: standalone
      join: ${KVS_JOIN:-}             # any server of the cluster; needed only until this one has joined
    storage: {}
    dashboard: {}
