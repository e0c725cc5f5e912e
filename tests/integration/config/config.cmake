# SPDX-License-Identifier: MIT
# The config server, and servers that use it.
if(TARGET service-config AND TARGET transport-rest)
  kvs_scripts(server.sh client.sh authority.sh https.sh ssh.sh spring.py spring_clients.sh fetch.sh mirror.py)
  kvs_pytest(answers test_secrets.py test_etags.py test_owners.py)
  kvs_pytest(sources test_fetches.py test_folders.py)
  kvs_pytest(steps test_steps.py)
  add_test(NAME config_mirror_all
    COMMAND ${KVS_PYTHON} -B ${KVS_AREA_DIR}/mirror.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} --all)
  set_tests_properties(config_mirror_all PROPERTIES LABELS "integration;long" TIMEOUT 1200)
endif()
