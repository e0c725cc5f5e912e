# SPDX-License-Identifier: MIT
#
# One schedule of ctest for all builds, so that tests that wait overlap with work that computes. .ci/run includes it from
# build-ci/CTestTestfile.cmake, which sets `jobs` and `parts`. A test such as asan/test_btree waits for asan/build.
get_filename_component(top ${CMAKE_CURRENT_LIST_DIR} DIRECTORY)

# A command that can use all processors. One runs at a time, beside the tests; the highest cost begins first.
function(job name cost)
  add_test(${name} ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS job COST ${cost} TIMEOUT 7200 FIXTURES_SETUP ${name}
    RESOURCE_LOCK job)
endfunction()

# Adds the tests of build-NAME as NAME/TEST.
function(variant name properties)
  file(READ ${top}/build-${name}/tests/CTestTestfile.cmake tests)
  string(REPLACE "([=[" "([=[${name}/" tests "${tests}")
  string(REPLACE "]=] PROPERTIES " "]=] PROPERTIES ${properties} " tests "${tests}")
  string(RANDOM draft) # another ctest may be reading the file
  file(WRITE ${top}/build-ci/${name}/${draft} "${tests}")
  file(RENAME ${top}/build-ci/${name}/${draft} ${top}/build-ci/${name}/CTestTestfile.cmake)
  subdirs(${top}/build-ci/${name})
endfunction()

function(sanitizer name cost)
  job(${name}/build ${cost} cmake --build ${top}/build-${name} -j ${jobs} -- --quiet)
  variant(${name} "FIXTURES_REQUIRED ${name}/build")
endfunction()

if(parts MATCHES gate)
  sanitizer(asan 50000)
  job(analysis 30000 nice -n 5 ${top}/packaging/dev lint analysis) # no test waits for it
  set_tests_properties(analysis PROPERTIES DEPENDS "asan/build;tsan/build")
endif()
if(parts MATCHES full)
  sanitizer(tsan 40000)
endif()
if(parts MATCHES all)
  variant(profiled "")
  job(debug 26000 ${top}/packaging/dev test --debug)
  set_tests_properties(debug PROPERTIES RUN_SERIAL ON) # its tests do not know of those in this schedule
  job(fuzzing 25000 ${top}/packaging/dev fuzz 30)
  set_tests_properties(fuzzing PROPERTIES RUN_SERIAL ON) # its power is its share of the processors
endif()
subdirs(${top}/build)
