# SPDX-License-Identifier: MIT
# The host: everything but main() is a library, so that tests can link it.
add_library(kvs-core STATIC)
target_include_directories(kvs-core PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(kvs-core PUBLIC kvs::sdk PRIVATE kvs-flags PkgConfig::UV Threads::Threads)
foreach(part base obs conf sched access api builtin host)
  add_subdirectory(${part})
endforeach()

add_executable(kvsd main.c)
target_link_libraries(kvsd PRIVATE kvs-core kvs-download kvs-flags)
# Sanitizers bring their own allocator.
if(NOT KVS_SANITIZE)
  # With -flto, as some distributions build, the linker sees no use of malloc and would drop jemalloc.
  target_link_libraries(kvsd PRIVATE -Wl,--push-state,--no-as-needed ${JEMALLOC_LINK_LIBRARIES} -Wl,--pop-state)
endif()
set_target_properties(kvsd PROPERTIES ENABLE_EXPORTS OFF)
install(TARGETS kvsd RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
