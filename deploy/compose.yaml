# SPDX-License-Identifier: MIT
#
# kvs for development: one server, or a cluster of three. There are no tokens and no TLS, so the ports are published on
# this machine only. README.md has the commands.
x-server: &server
  image: &image kvs:0.12.0
  read_only: true
  restart: unless-stopped
  stop_grace_period: 40s # longer than node.shutdown_timeout
  healthcheck:
    test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:9200/readyz"]
    interval: 5s
    timeout: 5s
    start_period: 60s

# Each member of the cluster is a metadata server, a storage server and a dashboard.
x-member: &member
  <<: *server
  profiles: [cluster]
  depends_on:
    secret: {condition: service_completed_successfully}
  entrypoint:
    - /usr/bin/kvsd
    - --config=/etc/kvs/standalone.yaml
    - "--set=node.access={insecure: true, hosts: [localhost], cluster_secret_file: /run/kvs/secret}"
    - "--set=plugins.transport.rest.listen=['*:9200', '*:9207/dashboard']"
    - --set=plugins.transport.resp.listen=*:6379
    - --set=plugins.procedure.redis={}
    - --set=plugins.command.json={}
    - --set=plugins.transport.grpc.listen=*:9300
    - --set=plugins.consensus.raft.listen=*:9310
    - --set=plugins.consensus.raft.members=[kvs-1@kvs-1:9310, kvs-2@kvs-2:9310, kvs-3@kvs-3:9310]
    - --set=plugins.service.metadata.cluster_name=compose
    - --set=plugins.service.storage.metadata=[kvs-1:9200, kvs-2:9200, kvs-3:9200]

services:
  kvs:
    <<: *server
    command:
      - --config=/etc/kvs/standalone.yaml
      - "--set=node.access={insecure: true, hosts: [localhost]}"
      - "--set=plugins.transport.rest.listen=['*:9200', '*:9207/dashboard']"
      - --set=plugins.transport.resp.listen=*:6379
      - --set=plugins.procedure.redis={}
      - --set=plugins.command.json={}
    ports: ["127.0.0.1:9200:9200", "127.0.0.1:9207:9207", "127.0.0.1:${KVS_REDIS_PORT:-9209}:6379"]
    volumes: ["kvs:/var/lib/kvs"]

  # Creates the secret with which the members authenticate each other, once.
  secret:
    image: *image
    profiles: [cluster]
    entrypoint: [/bin/sh, -ec]
    command: ["cd /var/lib/kvs; umask 077; test -s secret || head -c 32 /dev/urandom | sha256sum | cut -c 1-64 >secret"]
    volumes: ["secret:/var/lib/kvs"]

  kvs-1:
    <<: *member
    command:
      - --set=node.id=kvs-1
      - --set=plugins.transport.rest.advertise=http://kvs-1:9200
      - --set=plugins.transport.grpc.advertise=grpc://kvs-1:9300
    ports: ["127.0.0.1:9210:9200", "127.0.0.1:9217:9207", "127.0.0.1:9219:6379"]
    volumes: ["kvs-1:/var/lib/kvs", "secret:/run/kvs:ro"]

  kvs-2:
    <<: *member
    command:
      - --set=node.id=kvs-2
      - --set=plugins.transport.rest.advertise=http://kvs-2:9200
      - --set=plugins.transport.grpc.advertise=grpc://kvs-2:9300
    ports: ["127.0.0.1:9220:9200", "127.0.0.1:9227:9207", "127.0.0.1:9229:6379"]
    volumes: ["kvs-2:/var/lib/kvs", "secret:/run/kvs:ro"]

  kvs-3:
    <<: *member
    command:
      - --set=node.id=kvs-3
      - --set=plugins.transport.rest.advertise=http://kvs-3:9200
      - --set=plugins.transport.grpc.advertise=grpc://kvs-3:9300
    ports: ["127.0.0.1:9230:9200", "127.0.0.1:9237:9207", "127.0.0.1:9239:6379"]
    volumes: ["kvs-3:/var/lib/kvs", "secret:/run/kvs:ro"]

volumes:
  kvs:
  kvs-1:
  kvs-2:
  kvs-3:
  secret:
