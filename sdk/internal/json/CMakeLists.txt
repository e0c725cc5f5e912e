# SPDX-License-Identifier: MIT
# Installed as kvs::json, whose header is kvs/jsonpath.h. The headers here are only for this tree.
add_library(kvs-json STATIC compare.c decimal.c job.c merge.c number.c parse.c path.c public.c scan.c select.c text.c)
target_include_directories(kvs-json PUBLIC $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/sdk/internal>)
target_link_libraries(kvs-json PUBLIC kvs::sdk PRIVATE $<BUILD_INTERFACE:kvs-flags>)
set_target_properties(kvs-json PROPERTIES EXPORT_NAME json)
add_library(kvs::json ALIAS kvs-json)

# What only tables need. It is not installed, so plugins do not depend on PCRE2.
add_library(kvs-forms STATIC figures.c forms.c operators.c patch.c pattern.c selection.c stats.c)
target_link_libraries(kvs-forms PUBLIC kvs-json PRIVATE kvs-flags PkgConfig::PCRE2)
