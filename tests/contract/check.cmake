# SPDX-License-Identifier: MIT
# Runs kvs-plugin-check on all plugins. The contracts are in sdk/check/<kind>.c.
foreach(name lz4 zlib none)
  kvs_plugin_check(KIND compression NAME ${name})
endforeach()
foreach(name btree hash)
  kvs_plugin_check(KIND index NAME ${name})
endforeach()
# Small segments, so that several are filled and simulated power failures take less time.
kvs_plugin_check(KIND persistence NAME wal ARGS --set segment_size=1MiB)
kvs_plugin_check(KIND persistence NAME memory)
foreach(name transfer redis)
  kvs_plugin_check(KIND procedure NAME ${name})
endforeach()
foreach(name rest grpc resp)
  kvs_plugin_check(KIND transport NAME ${name})
endforeach()
kvs_plugin_check(KIND command NAME json)
kvs_plugin_check(KIND command NAME search)
kvs_plugin_check(KIND consensus NAME raft)
kvs_plugin_check(KIND service NAME config ARGS --set repository=/nonexistent)
kvs_plugin_check(KIND service NAME backup ARGS --set to=/nonexistent)
foreach(name metadata dashboard)
  kvs_plugin_check(KIND service NAME ${name} WITH index-btree index-hash compression-lz4)
endforeach()
kvs_plugin_check(KIND service NAME storage
  WITH index-btree index-hash compression-lz4 persistence-wal)
kvs_plugin_check(KIND access NAME audit)
kvs_plugin_check(KIND access NAME certificate)
# Both stop at the file that is missing, before they connect to anything.
kvs_plugin_check(KIND access NAME oidc ARGS --set issuer=https://issuer.invalid --set audience=kvs
  --set jwks_url=https://issuer.invalid/keys --set token_file=/nonexistent)
kvs_plugin_check(KIND access NAME ldap ARGS --set url=ldaps://ldap.invalid --set base=dc=invalid
  --set bind_dn=cn=search --set bind_password_file=/nonexistent)
