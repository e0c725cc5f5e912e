# SPDX-License-Identifier: MIT
foreach(example first counter import query desk many follow)
  add_executable(example-${example} ${example}.c)
  target_link_libraries(example-${example} PRIVATE kvs::client kvs-flags)
  set_target_properties(example-${example} PROPERTIES OUTPUT_NAME ${example}
    RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/examples)
endforeach()
