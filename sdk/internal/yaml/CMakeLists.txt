# SPDX-License-Identifier: MIT
# For kvsd, the config server and kvsctl: not installed.
add_library(kvs-yaml STATIC fault.c)
target_include_directories(kvs-yaml PUBLIC ${PROJECT_SOURCE_DIR}/sdk/internal)
target_link_libraries(kvs-yaml PUBLIC kvs::sdk PkgConfig::YAML PRIVATE kvs-flags)
