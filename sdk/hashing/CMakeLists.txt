# SPDX-License-Identifier: MIT
# kvs::hashing is static, for plugins and servers. libkvshash.so has the same code for other programs.
add_library(kvshash STATIC hashing.c ring.c)
set_target_properties(kvshash PROPERTIES EXPORT_NAME hashing)
add_library(kvs::hashing ALIAS kvshash)
kvs_shared_library(TARGET kvshash-shared NAME kvshash EXPORT hashing-shared SOURCES hashing.c ring.c)

foreach(target kvshash kvshash-shared)
  target_include_directories(${target} PUBLIC $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/sdk/include>
    $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
  target_include_directories(${target} PRIVATE ${XXHASH_INCLUDE_DIRS})
  target_link_libraries(${target} PRIVATE $<BUILD_INTERFACE:kvs-flags>)
endforeach()
