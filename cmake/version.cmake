# Sets `release` to MAJOR.MINOR.PATCH. The file VERSION has the first two numbers. PATCH counts the commits since that
# file has changed, so each later commit has a higher version. It is read when CMake configures, not at each build.
file(STRINGS ${CMAKE_SOURCE_DIR}/VERSION series)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/VERSION)
set(quietly WORKING_DIRECTORY ${CMAKE_SOURCE_DIR} OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
execute_process(COMMAND git log -1 --format=%H -- VERSION OUTPUT_VARIABLE series_commit ${quietly})
set(patch 0)
if(series_commit)
  execute_process(COMMAND git rev-list --count ${series_commit}..HEAD OUTPUT_VARIABLE patch ${quietly})
endif()
set(release ${series}.${patch})
# A header instead of a compiler flag, so that a new version rebuilds only messages/release.cpp.
file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/messages/version.hpp CONTENT "#pragma once\n#define TROUPE_VERSION \"${release}\"\n")
