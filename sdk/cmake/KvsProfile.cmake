# SPDX-License-Identifier: MIT
#
# The two stages of a profile-guided build with GCC; packaging/train goes through them. The counts of each object lie
# beside it, so both need the same build directory.

if(KVS_PROFILE STREQUAL "generate")
  add_compile_options(-fprofile-generate -fprofile-update=prefer-atomic -g0)
  add_link_options(-fprofile-generate)
elseif(KVS_PROFILE STREQUAL "use")
  set(CMAKE_INTERPROCEDURAL_OPTIMIZATION ON)
  # GCC would optimize for size what the training has not run, or only seldom. Another load may spend its time there.
  set(all_is_hot --param=hot-bb-count-ws-permille=1000)
  add_compile_options(-fprofile-use -fprofile-partial-training -fprofile-correction -Wno-missing-profile ${all_is_hot})
  # Across files, GCC follows paths with a null pointer that cannot be taken, and warns of the strings on them.
  add_link_options(${all_is_hot} -Wno-stringop-overread)
elseif(KVS_PROFILE)
  message(FATAL_ERROR "KVS_PROFILE is '${KVS_PROFILE}': use generate, use or nothing")
endif()
if(KVS_PROFILE)
  add_compile_options(-fno-plt)
  # A compiler cache may rewrite the paths of sources, by which the counts name static functions.
  set(CMAKE_C_COMPILER_LAUNCHER "")
endif()
