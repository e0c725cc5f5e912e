# SPDX-License-Identifier: MIT
# libkvs-client.so for programs, and its objects for unit tests, which need internal functions.
file(GLOB sources CONFIGURE_DEPENDS *.c wire/*.c)
add_library(kvs-client-objects OBJECT ${sources})
set_target_properties(kvs-client-objects PROPERTIES C_VISIBILITY_PRESET default)
target_include_directories(kvs-client-objects PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_compile_definitions(kvs-client-objects PRIVATE _DEFAULT_SOURCE) # explicit_bzero, getrandom
target_link_libraries(kvs-client-objects PUBLIC kvs::sdk kvs::hashing PkgConfig::CURL
  PkgConfig::JANSSON PkgConfig::NGHTTP2 PRIVATE kvs-flags)

kvs_shared_library(TARGET kvs-client NAME kvs-client EXPORT client SOURCES)
target_link_libraries(kvs-client PRIVATE $<BUILD_INTERFACE:kvs-client-objects>)
target_include_directories(kvs-client INTERFACE
  $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/sdk/include> $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
add_library(kvs::client ALIAS kvs-client)
