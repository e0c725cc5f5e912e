# SPDX-License-Identifier: MIT
# Installed as kvs::json, whose header is kvs/jsonpath.h. The headers here are only for this tree.
add_library(kvs-json STATIC compare.c forms.c job.c merge.c number.c parse.c patch.c path.c public.c scan.c select.c selection.c text.c)
target_include_directories(kvs-json PUBLIC $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/sdk/internal>)
target_link_libraries(kvs-json PUBLIC kvs::sdk PRIVATE $<BUILD_INTERFACE:kvs-flags>)
set_target_properties(kvs-json PROPERTIES EXPORT_NAME json)
add_library(kvs::json ALIAS kvs-json)
