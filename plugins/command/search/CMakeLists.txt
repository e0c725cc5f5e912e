# SPDX-License-Identifier: MIT
#
# This folder uses only the installed SDK, so it also builds as a project of its own.
if(CMAKE_SOURCE_DIR STREQUAL CMAKE_CURRENT_SOURCE_DIR)
  cmake_minimum_required(VERSION 3.25)
  project(kvs-search LANGUAGES C)
  set(CMAKE_C_STANDARD 11)
  include(GNUInstallDirs)
  find_package(kvs REQUIRED)
endif()

# The soname of utf8proc differs between Debian 12 and 13, so the static library is preferred.
find_library(UTF8PROC_LIBRARY NAMES libutf8proc.a utf8proc)
find_library(STEMMER_LIBRARY stemmer)
find_path(UTF8PROC_INCLUDE_DIR utf8proc.h)
find_path(STEMMER_INCLUDE_DIR libstemmer.h PATH_SUFFIXES libstemmer)
if(NOT UTF8PROC_LIBRARY OR NOT STEMMER_LIBRARY OR NOT UTF8PROC_INCLUDE_DIR OR NOT STEMMER_INCLUDE_DIR)
  message(NOTICE "command-search is left out: it needs libstemmer and utf8proc "
    "(on Debian: libstemmer-dev libutf8proc-dev).")
  return()
endif()

kvs_plugin(KIND command NAME search LIBS kvs::json ${STEMMER_LIBRARY} ${UTF8PROC_LIBRARY} m
  SOURCES search.c step.c
    commands/bound.c commands/catalog.c commands/contents.c commands/hits.c commands/indexes.c commands/info.c
    commands/measure.c commands/request.c commands/results.c commands/slices.c
    index/candidates.c index/index.c index/keys.c index/lists.c index/set.c index/shortcuts.c index/state.c
    index/union.c index/walk.c
    query/attributes.c query/match.c query/parse.c query/predicates.c query/score.c query/tags.c query/terms.c
    query/tokens.c
    documents/path.c documents/row.c documents/schema.c documents/vector.c documents/words.c)
if(TARGET command-search-objects)
  target_include_directories(command-search-objects PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
  target_include_directories(command-search-objects SYSTEM PRIVATE ${STEMMER_INCLUDE_DIR} ${UTF8PROC_INCLUDE_DIR})
endif()
