# SPDX-License-Identifier: MIT
if(NOT GIT2_FOUND)
  return()
endif()
include_directories(${CMAKE_CURRENT_SOURCE_DIR})
kvs_plugin(KIND service NAME config
  SOURCES config.c sync.c check.c hints.c source.c scan.c directory.c process.c validate.c
    mirror/mirror.c mirror/history.c mirror/marker.c mirror/guard.c
    model/document.c model/yaml.c model/yaml_parse.c model/properties.c
    model/profiles.c model/words.c model/members.c model/tree.c model/values.c
    model/render.c model/emit.c
    compose.c search.c owners.c composition.c keys.c crypt.c
    ask.c make.c applications.c spring.c methods.c handlers.c spring_handlers.c monitor.c
  LIBS kvs-yaml PkgConfig::GIT2 PkgConfig::SODIUM PkgConfig::GNUTLS PkgConfig::ZLIB m)
# For tests, which link the objects.
if(TARGET service-config-objects)
  target_include_directories(service-config-objects INTERFACE ${CMAKE_CURRENT_SOURCE_DIR})
endif()
