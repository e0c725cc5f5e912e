# SPDX-License-Identifier: MIT
# Tests of the clients: see README.md.
add_executable(clients_adapter ${KVS_AREA_DIR}/adapter.c)
set_target_properties(clients_adapter PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
target_link_libraries(clients_adapter PRIVATE kvs::client kvs-flags jansson pthread)

# The project itself needs no compiler for C++.
find_program(KVS_CXX NAMES c++ g++ clang++)
if(KVS_CXX AND NOT KVS_SANITIZE)
  set(object ${CMAKE_CURRENT_BINARY_DIR}/clients_adapter_cxx.o)
  set(include ${CMAKE_SOURCE_DIR}/sdk/include)
  add_custom_command(OUTPUT ${object}
    DEPENDS ${KVS_AREA_DIR}/adapter.cc ${KVS_AREA_DIR}/adapter.h ${include}/kvs/client.h ${include}/kvs/client.hpp
    COMMAND ${CMAKE_C_COMPILER_LAUNCHER} ${KVS_CXX} -std=c++17 -fPIC -Wall -I${include} -c ${KVS_AREA_DIR}/adapter.cc -o ${object})
  add_executable(clients_adapter_cxx ${KVS_AREA_DIR}/adapter.c ${object})
  set_target_properties(clients_adapter_cxx PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  target_compile_definitions(clients_adapter_cxx PRIVATE ADAPTER_CXX)
  target_link_libraries(clients_adapter_cxx PRIVATE kvs::client kvs-flags jansson pthread stdc++)

  set(object ${CMAKE_CURRENT_BINARY_DIR}/clients_test_cxx.o)
  add_custom_command(OUTPUT ${object}
    DEPENDS ${KVS_AREA_DIR}/test_cxx.cc ${include}/kvs/client.h ${include}/kvs/client.hpp
    COMMAND ${CMAKE_C_COMPILER_LAUNCHER} ${KVS_CXX} -std=c++17 -fPIC -Wall -I${include} -c ${KVS_AREA_DIR}/test_cxx.cc -o ${object})
  add_executable(clients_test_cxx ${object})
  set_target_properties(clients_test_cxx PROPERTIES LINKER_LANGUAGE C RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  target_link_libraries(clients_test_cxx PRIVATE kvs::client kvs-flags stdc++)
endif()

find_program(JAVAC javac)
find_file(JACKSON_JAR jackson-databind.jar PATHS /usr/share/java)
if(JAVAC AND JACKSON_JAR)
  file(GLOB_RECURSE java CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/sdk/java/src/*.java ${KVS_AREA_DIR}/*.java)
  set(out ${CMAKE_BINARY_DIR}/java)
  add_custom_command(OUTPUT ${out}/Adapter.class DEPENDS ${java} ${CMAKE_SOURCE_DIR}/sdk/java/build.sh
    COMMAND bash ${CMAKE_SOURCE_DIR}/sdk/java/build.sh --link-jackson ${out}
    COMMAND ${JAVAC} -J-XX:TieredStopAtLevel=1 --release 17 -Xlint:all -Werror -cp ${out}/kvs-client.jar -d ${out}
      ${KVS_AREA_DIR}/Adapter.java ${KVS_AREA_DIR}/TestJava.java ${KVS_AREA_DIR}/TestJavaDocuments.java
      ${KVS_AREA_DIR}/TestJavaValues.java
    COMMENT "The client for Java")
  add_custom_target(clients_java ALL DEPENDS ${out}/Adapter.class)
endif()

set(tests clients_addresses clients_restart clients_embedded clients_packages clients_secure)
foreach(script addresses restart embedded packages secure)
  add_test(NAME clients_${script}
    COMMAND bash ${KVS_AREA_DIR}/${script}.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
endforeach()
foreach(client c cxx python asyncio javascript fetch java)
  list(APPEND tests clients_${client} clients_live_${client})
  add_test(NAME clients_live_${client}
    COMMAND bash ${KVS_AREA_DIR}/live.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${client})
  add_test(NAME clients_${client}
    COMMAND bash ${KVS_AREA_DIR}/suite.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${client})
  list(APPEND long_tests clients_${client}_long)
  add_test(NAME clients_${client}_long
    COMMAND bash ${KVS_AREA_DIR}/suite.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${client} --long)
endforeach()
foreach(script sessions jest)
  list(APPEND long_tests clients_${script})
  add_test(NAME clients_${script}
    COMMAND bash ${KVS_AREA_DIR}/hosts/${script}.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
endforeach()
list(APPEND long_tests clients_followers)
add_test(NAME clients_followers
  COMMAND bash ${KVS_AREA_DIR}/followers/run.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
set_tests_properties(${long_tests} PROPERTIES LABELS "integration;long" TIMEOUT 300 SKIP_RETURN_CODE 77)
set_tests_properties(${tests} PROPERTIES LABELS integration TIMEOUT 300 SKIP_RETURN_CODE 77
  ENVIRONMENT "CMAKE=${CMAKE_COMMAND}")
set_tests_properties(clients_restart clients_followers PROPERTIES RESOURCE_LOCK cluster)
