# SPDX-License-Identifier: MIT
#
# Builds the two services again for the simulator, with KVS_DASSERT active. Only the sources that have such an assertion
# are compiled a second time, and these plugins are never installed. `asserting_storage` and `asserting_metadata` name
# their targets. A sanitized build has the assertions everywhere, so it needs no second plugins.

# Compiles the sources of a library that have assertions. Appends those objects, and the library's others, to a list.
function(asserting_objects library list)
  get_target_property(sources ${library} SOURCES)
  get_target_property(folder ${library} SOURCE_DIR)
  set(name ${library}-asserting)
  add_library(${name} OBJECT)
  set(others "$<TARGET_OBJECTS:${library}>")
  foreach(source ${sources})
    file(STRINGS ${folder}/${source} found REGEX KVS_DASSERT LIMIT_COUNT 1)
    if(found)
      target_sources(${name} PRIVATE ${folder}/${source})
      string(REPLACE "." "[.]" pattern "${source}.o")
      set(others "$<FILTER:${others},EXCLUDE,[.]dir/([.]/)?${pattern}>")
    endif()
  endforeach()
  target_include_directories(${name} PRIVATE $<TARGET_PROPERTY:${library},INCLUDE_DIRECTORIES>)
  target_compile_definitions(${name} PRIVATE KVS_DASSERTS $<TARGET_PROPERTY:${library},COMPILE_DEFINITIONS>)
  target_link_libraries(${name} PRIVATE kvs-flags)
  set_target_properties(${name} PROPERTIES EXPORT_COMPILE_COMMANDS OFF) # or linters would read these sources twice
  get_target_property(type ${library} TYPE)
  if(type STREQUAL STATIC_LIBRARY)
    set(others) # the linker takes from the archive what is still missing
  endif()
  set(${list} ${${list}} $<TARGET_OBJECTS:${name}> ${others} PARENT_SCOPE)
endfunction()

# Links a plugin of a service from these sources and objects.
function(asserting_plugin name service)
  add_library(${name} MODULE ${ARGN})
  set_target_properties(${name} PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  get_target_property(libraries service-${service}-objects INTERFACE_LINK_LIBRARIES)
  target_link_libraries(${name} PRIVATE ${libraries})
  target_link_options(${name} PRIVATE -Wl,-z,defs -Wl,--exclude-libs,ALL)
endfunction()

set(asserting_storage service-storage)
set(asserting_metadata service-metadata)
if(TARGET service-storage AND TARGET service-metadata AND NOT KVS_SANITIZE)
  asserting_objects(storage-engine asserting_storage_objects)
  foreach(service storage metadata)
    asserting_objects(service-${service}-objects asserting_${service}_objects)
    set(asserting_${service} ${service}-asserting)
    asserting_plugin(${service}-asserting ${service} ${asserting_${service}_objects})
    add_test(NAME assertions_${service} COMMAND ${KVS_AREA_DIR}/assertions.sh ${PROJECT_SOURCE_DIR}/plugins/service/${service}
      $<TARGET_FILE:service-${service}> $<TARGET_FILE:${service}-asserting>)
    set_tests_properties(assertions_${service} PROPERTIES LABELS unit TIMEOUT 60)
  endforeach()
endif()
