# SPDX-License-Identifier: MIT
# Runs after the manual is copied to the folder MANUAL. The runbooks are installed beside it. Other
# files of the source tree are not, so links to them become their paths.
file(GLOB pages "${MANUAL}/*.md")
foreach(page IN LISTS pages)
  file(READ "${page}" text)
  set(link "\\[([^]]*)\\]\\(\\.\\./")
  set(path "([^)#]*)[^)]*\\)")
  string(REPLACE "](../../deploy/runbooks/" "](./../runbooks/" text "${text}")
  string(REGEX REPLACE "${link}\\.\\./${path}" "\\1 (`\\2` in the sources)" text "${text}")
  string(REGEX REPLACE "${link}${path}" "\\1 (`sdk/\\2` in the sources)" text "${text}")
  file(WRITE "${page}" "${text}")
endforeach()
