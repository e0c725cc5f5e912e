# SPDX-License-Identifier: MIT
# A short run shows that the training of packaging/train still works.
if(TARGET transport-resp AND TARGET transport-grpc AND NOT KVS_SANITIZE)
  kvs_scripts(train.py ARGS 0.01)
endif()
