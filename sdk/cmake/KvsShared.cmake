# SPDX-License-Identifier: MIT
#
#   kvs_shared_library(TARGET kvs-client NAME kvs-client EXPORT client SOURCES ..)
#
# Builds lib<NAME>.so.<major>, which exports the symbols and versions listed in lib<NAME>.map in the same
# folder. EXPORT is its name in the CMake package: kvs::client.
include_guard(GLOBAL)

function(kvs_shared_library)
  cmake_parse_arguments(L "" "TARGET;NAME;EXPORT" "SOURCES" ${ARGN})
  set(map ${CMAKE_CURRENT_SOURCE_DIR}/lib${L_NAME}.map)
  add_library(${L_TARGET} SHARED ${L_SOURCES})
  set_target_properties(${L_TARGET} PROPERTIES OUTPUT_NAME ${L_NAME} EXPORT_NAME ${L_EXPORT}
    VERSION ${PROJECT_VERSION} SOVERSION ${PROJECT_VERSION_MAJOR}
    C_VISIBILITY_PRESET default LINK_DEPENDS ${map})
  target_link_options(${L_TARGET} PRIVATE -Wl,--version-script=${map} -Wl,-z,now
    -Wl,--exclude-libs,ALL)
  if(NOT KVS_SANITIZE)
    target_link_options(${L_TARGET} PRIVATE -Wl,-z,defs)
  endif()
endfunction()

# kvs_install_program(TARGET DIR): outside of /usr, the program finds our libraries by a relative path.
function(kvs_install_program target dir)
  if(NOT CMAKE_INSTALL_PREFIX STREQUAL "/usr")
    file(RELATIVE_PATH to_library /${dir} /${CMAKE_INSTALL_LIBDIR})
    set_target_properties(${target} PROPERTIES INSTALL_RPATH "$ORIGIN/${to_library}")
  endif()
  install(TARGETS ${target} RUNTIME DESTINATION ${dir})
endfunction()
