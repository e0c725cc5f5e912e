# SPDX-License-Identifier: MIT
#
# One of three metadata servers. They use Raft to replicate the state of the cluster: tables, partitions,
# leaders, servers and settings. Each has its own node.id, data_dir and addresses, and all have the same
# list of members. For the first start, all three must be up.
#
#   kvsd -c etc/metadata.yaml --set node.id=metadata-2 --set node.data_dir=/srv/kvs/metadata-2 \
#        --set plugins.transport.rest.listen=127.0.0.1:9220 \
#        --set plugins.consensus.raft.listen=127.0.0.1:9320
#
# `systemctl enable --now kvs@metadata` returns when a majority is up, or immediately with --no-block.
#
# To replace a member that has lost its data, remove it with `kvsctl quorum remove`, move away what is left
# of its folder `consensus`, start it with `join: true`, and add it with `kvsctl quorum add`.

node:
  id: metadata-1
  data_dir: ${KVS_DATA_DIR:-/var/lib/kvs/metadata-1}
  access:                             # required, like tls, once the servers run on several machines
    #tokens_file: /etc/kvs/tokens     # API tokens: kvsd token new --role writer
    #cluster_secret_file: /etc/kvs/cluster  # the same on every server: openssl rand -hex 32
    insecure: false                   # true lets other machines in without TLS and tokens

plugins:
  transport:
    rest:
      listen: 127.0.0.1:9200            # clients and storage servers must reach this address
      #tls: {certificate: /etc/kvs/server.pem, key: /etc/kvs/server.key, peer_ca: /etc/kvs/ca.pem}
  consensus:
    raft:
      listen: 127.0.0.1:9310            # for the other members, encrypted with the secret
      members:
        - metadata-1@127.0.0.1:9310
        - metadata-2@127.0.0.1:9320
        - metadata-3@127.0.0.1:9330
      election_timeout: 1s
      heartbeat_timeout: 100ms
  service:
    metadata: {session_timeout: 3s}
    # Scheduled backups, and restores to any point in time. Use the same bucket or folder on all metadata servers.
    #backup: {to: "s3://backups/shop", endpoint: "https://s3.example.org", credentials_file: /etc/kvs/s3, keep: 14d}
