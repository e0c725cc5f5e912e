# SPDX-License-Identifier: MIT
# Files installed by `cmake --install`. For plugins: headers, static libraries, kvs_plugin(), the CMake
# package kvs, kvs.pc, the template. For programs that use kvs: libkvs-client and libkvshash with their
# pkg-config files, the examples. No file contains the prefix, so the installation can be moved.
include(CMakePackageConfigHelpers)

set(package_dir ${CMAKE_INSTALL_LIBDIR}/cmake/kvs)
set(pkgconfig_dir ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
set(generated ${CMAKE_CURRENT_BINARY_DIR}/install)

install(DIRECTORY include/kvs DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} FILES_MATCHING PATTERN "*.h*")
# Two exports, because there may be two packages: for programs, and for plugins.
install(TARGETS kvs-client kvshash-shared kvshash EXPORT kvs-client-targets
  LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR})
install(TARGETS kvs-support kvs-mock kvs-net kvs-json EXPORT kvs-plugin-targets
  ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR})
if(CMAKE_INTERPROCEDURAL_OPTIMIZATION) # other compilers need machine code
  foreach(archive kvshash kvs-support kvs-mock kvs-net kvs-json)
    target_compile_options(${archive} PRIVATE -ffat-lto-objects)
  endforeach()
endif()
foreach(export client plugin)
  install(EXPORT kvs-${export}-targets NAMESPACE kvs:: DESTINATION ${package_dir})
endforeach()
install(DIRECTORY proto/ DESTINATION ${CMAKE_INSTALL_DATADIR}/kvs/proto)
install(DIRECTORY template/ DESTINATION ${CMAKE_INSTALL_DATADIR}/kvs/template USE_SOURCE_PERMISSIONS)
install(DIRECTORY examples/ DESTINATION ${CMAKE_INSTALL_DATADIR}/kvs/examples
  FILES_MATCHING PATTERN "*.c" PATTERN "*.cc" PATTERN "*.md")
install(FILES README.md DESTINATION ${CMAKE_INSTALL_DATADIR}/kvs)
foreach(part hashing mock net)
  install(FILES ${part}/README.md DESTINATION ${CMAKE_INSTALL_DATADIR}/kvs/${part})
endforeach()
install(FILES ${PROJECT_SOURCE_DIR}/tests/data/hashing.json
  DESTINATION ${CMAKE_INSTALL_DATADIR}/kvs/hashing)

set(KVS_INSTALL_PLUGINDIR ${CMAKE_INSTALL_LIBDIR}/kvs/plugins)
configure_package_config_file(cmake/kvs-config.cmake.in ${generated}/kvs-config.cmake
  INSTALL_DESTINATION ${package_dir}
  PATH_VARS KVS_INSTALL_PLUGINDIR)
write_basic_package_version_file(${generated}/kvs-config-version.cmake
  COMPATIBILITY SameMajorVersion)
install(FILES ${generated}/kvs-config.cmake ${generated}/kvs-config-version.cmake
  cmake/KvsPlugin.cmake DESTINATION ${package_dir})

file(RELATIVE_PATH pc_to_prefix /prefix/${pkgconfig_dir} /prefix)
string(REGEX REPLACE "/$" "" pc_to_prefix ${pc_to_prefix})
configure_file(cmake/kvs.pc.in ${generated}/kvs.pc @ONLY)
install(FILES ${generated}/kvs.pc DESTINATION ${pkgconfig_dir})

foreach(pc "kvs-client|kvs-client|client library of the kvs key-value store"
    "kvs-hashing|kvshash|consistent hashing of the kvs key-value store")
  string(REPLACE "|" ";" pc "${pc}")
  list(POP_FRONT pc pc_name pc_library pc_description)
  configure_file(cmake/library.pc.in ${generated}/${pc_name}.pc @ONLY)
  install(FILES ${generated}/${pc_name}.pc DESTINATION ${pkgconfig_dir})
endforeach()
