# SPDX-License-Identifier: MIT
#
# A config server: serves the configuration of every application from a git repository. It listens on
# loopback only. Clients of Spring Cloud Config can use it unchanged.
#
#   kvsd -c etc/config.yaml --set plugins.service.config.repository=https://git.example.org/config.git
#   curl http://127.0.0.1:8071/v1/config/orders/prod
#   curl http://127.0.0.1:8071/orders/prod        the same for clients of Spring Cloud Config
#   kvsd --help-plugin service-config             all settings, with defaults and limits

node:
  id: config-1
  data_dir: ${KVS_DATA_DIR:-/var/lib/kvs/config-1}    # keeps the last version, in case git is down
  access:                             # without tokens, every client on this machine is an administrator
    #tokens_file: /etc/kvs/tokens     # kvsd token new --role viewer
    insecure: false                   # true lets other machines in without TLS and tokens

plugins:
  transport:
    rest: {listen: 127.0.0.1:8071}    # the usual port of a Spring Cloud Config server is 8888
  service:
    config:
      repository: /etc/kvs/repository # https://.., ssh://.., git@host:path, or a path that this user owns
      #backend: directory             # a plain folder instead of git, for development
      #serve_clones: true             # with that: also serve the git clones in the folder
      default_label: main             # branch, tag or commit
      #search_paths: [shared, '{application}']  # folders to read in addition to the top level
      interval: 30s                   # how often to look for a new commit
      timeout: 30s                    # give up if git makes no progress for this long
