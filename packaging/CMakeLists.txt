# SPDX-License-Identifier: MIT
# Installed by `cmake --install` in addition to the programs: manual pages, completion, settings files.
foreach(page kvsd.8 kvsctl.1 kvs-plugin-check.1 kvs-client.3)
  configure_file(man/${page}.in ${CMAKE_CURRENT_BINARY_DIR}/${page} @ONLY)
  string(REGEX MATCH "[0-9]$" section ${page})
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/${page}
    DESTINATION ${CMAKE_INSTALL_MANDIR}/man${section})
endforeach()
foreach(program kvsd kvsctl kvs-plugin-check)
  install(FILES completion/${program}.bash
    DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME ${program})
endforeach()
install(FILES completion/kvsctl.zsh DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/site-functions
  RENAME _kvsctl)
install(FILES completion/kvsctl.fish
  DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
install(DIRECTORY ${PROJECT_SOURCE_DIR}/etc/ DESTINATION ${CMAKE_INSTALL_SYSCONFDIR}/kvs
  FILES_MATCHING PATTERN "*.yaml" PATTERN sample EXCLUDE)
# For operators: the manual, alerts with a runbook for each, and sample documents for the config server.
install(DIRECTORY ${PROJECT_SOURCE_DIR}/deploy/helm/kvs/monitoring ${PROJECT_SOURCE_DIR}/deploy/runbooks
  ${PROJECT_SOURCE_DIR}/sdk/manual ${PROJECT_SOURCE_DIR}/etc/sample DESTINATION ${CMAKE_INSTALL_DATADIR}/kvs)
install(CODE "set(MANUAL \"${CMAKE_INSTALL_DATADIR}/kvs/manual\")
  if(NOT IS_ABSOLUTE \"\${MANUAL}\")
    set(MANUAL \"\${CMAKE_INSTALL_PREFIX}/\${MANUAL}\")
  endif()
  string(PREPEND MANUAL \"\$ENV{DESTDIR}\")")
install(SCRIPT manual-links.cmake)
# A sample application.
kvs_install_program(example-shop ${CMAKE_INSTALL_LIBEXECDIR}/kvs)
# The dashboard's pages, if they are built.
install(DIRECTORY ${PROJECT_SOURCE_DIR}/dashboard/dist/ DESTINATION ${CMAKE_INSTALL_DATADIR}/kvs/dashboard
  OPTIONAL)
