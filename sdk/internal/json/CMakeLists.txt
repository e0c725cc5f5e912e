# SPDX-License-Identifier: MIT
# For command-json and the services: not installed.
add_library(kvs-json STATIC compare.c forms.c job.c merge.c number.c parse.c patch.c path.c scan.c select.c selection.c text.c)
target_include_directories(kvs-json PUBLIC ${PROJECT_SOURCE_DIR}/sdk/internal)
target_link_libraries(kvs-json PUBLIC kvs::sdk PRIVATE kvs-flags)
