# SPDX-License-Identifier: MIT
# The packages and the image, without building them; `packaging/dev package --test` does that.
if(NOT KVS_SANITIZE)
  kvs_scripts(debian.sh)
  kvs_scripts(image_libraries.sh ALONE LABELS long TIMEOUT 1800)
endif()
kvs_scripts(failures.sh)
kvs_pytest(record test_record.py)
kvs_pytest(stages test_stages.py)
