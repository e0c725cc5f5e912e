# SPDX-License-Identifier: MIT
target_sources(kvs-core PRIVATE conf.c yaml.c json.c variables.c spelling.c options.c print.c served.c watch.c)
target_link_libraries(kvs-core PRIVATE kvs-yaml PkgConfig::CURL)
