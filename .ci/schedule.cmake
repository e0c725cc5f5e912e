# SPDX-License-Identifier: MIT
#
# One schedule of ctest for all builds, so that tests that wait overlap with work that computes. .ci/run includes it from
# build-ci/CTestTestfile.cmake, which sets `jobs`. A test such as asan/test_btree waits for asan/build.
get_filename_component(top ${CMAKE_CURRENT_LIST_DIR} DIRECTORY)

# A command that can use all processors. One runs at a time, beside the tests; the highest cost begins first.
function(job name cost)
  add_test(${name} ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS job COST ${cost} TIMEOUT 7200 FIXTURES_SETUP ${name}
    RESOURCE_LOCK job)
endfunction()

function(sanitizer name cost)
  job(${name}/build ${cost} cmake --build ${top}/build-${name} -j ${jobs} -- --quiet)
  file(READ ${top}/build-${name}/tests/CTestTestfile.cmake tests)
  string(REPLACE "([=[" "([=[${name}/" tests "${tests}")
  string(REPLACE "]=] PROPERTIES " "]=] PROPERTIES FIXTURES_REQUIRED ${name}/build " tests "${tests}")
  file(WRITE ${top}/build-ci/${name}/CTestTestfile.cmake "${tests}")
  subdirs(${top}/build-ci/${name})
endfunction()

sanitizer(asan 50000)
sanitizer(tsan 40000)
job(analysis 30000 nice -n 5 ${top}/packaging/dev lint analysis) # no test waits for it
set_tests_properties(analysis PROPERTIES DEPENDS "asan/build;tsan/build")
subdirs(${top}/build)
