# SPDX-License-Identifier: MIT
#
# A dashboard for a cluster of other servers: http://127.0.0.1:9207
#
#   kvsd user new alice --role admin --file /etc/kvs/users
#   kvsd -c etc/dashboard.yaml
#
# Browsers talk only to this server. It forwards their requests to the cluster with the user's permissions.

node:
  id: dashboard-1
  data_dir: ${KVS_DATA_DIR:-/var/lib/kvs/dashboard-1}
  threads: 1

plugins:
  transport:
    rest:
      listen: 127.0.0.1:9207/dashboard  # for other machines, add tls: {certificate: .., key: ..}
  service:
    dashboard:
      cluster: [http://127.0.0.1:9200]  # metadata or storage servers, tried in order
      users_file: /etc/kvs/users
      #token_file: /etc/kvs/dashboard.token  # kvsd token new --role admin --name dashboard
