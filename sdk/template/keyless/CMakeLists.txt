# SPDX-License-Identifier: MIT
cmake_minimum_required(VERSION 3.25)
project(kvs-prefix VERSION 0.1.0 LANGUAGES C)
set(CMAKE_C_STANDARD 11)

include(GNUInstallDirs)
find_package(kvs REQUIRED)
kvs_plugin(KIND command NAME prefix SOURCES prefix.c)
