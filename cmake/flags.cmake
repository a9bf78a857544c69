add_library(troupe_flags INTERFACE)
# No -Werror: a newer compiler has new warnings, which must not keep anybody from building. .ci/run fails on them.
# -Wshadow=local: files that are compiled together see each other's names.
target_compile_options(troupe_flags INTERFACE -Wall -Wextra -Wno-missing-field-initializers -Wshadow=local)
# g++ collects its garbage from 1.2 GB on instead of from 256 MB, which saves a tenth of its time.
target_compile_options(troupe_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=600000>)
target_include_directories(troupe_flags INTERFACE ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
if(TROUPE_SANITIZE)
  # g++ 12 sees ghosts in instrumented standard headers.
  target_compile_options(troupe_flags INTERFACE -fsanitize=${TROUPE_SANITIZE} -fno-omit-frame-pointer
    -Wno-maybe-uninitialized -Wno-array-bounds -Wno-stringop-overread -Wno-restrict)
  target_link_options(troupe_flags INTERFACE -fsanitize=${TROUPE_SANITIZE})
endif()

option(TROUPE_UNITY "compile the files of a folder together, in groups: a clean build takes half as long" ON)

# What the files of a folder have in common, templates most of all, is compiled once for a group of them. Larger groups
# save little more, and a changed file takes its group with it.
function(troupe_unite target sources)
  set(group_size 18)
  foreach(source ${sources})
    file(STRINGS ${source} opened REGEX "^using (enum|namespace) ") # would be open for those after it, too
    list(FILTER opened EXCLUDE REGEX "^using namespace (troupe|troupe::test|std::[a-z_]*literals);") # all tests open these
    if(opened)
      set_source_files_properties(${source} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
      continue()
    endif()
    file(RELATIVE_PATH folder ${CMAKE_SOURCE_DIR} ${source}/..)
    string(MAKE_C_IDENTIFIER "${folder}" folder)
    list(LENGTH before_${folder} group)
    math(EXPR group "${group} / ${group_size}")
    list(APPEND before_${folder} ${source})
    set_source_files_properties(${source} PROPERTIES UNITY_GROUP "${folder}_${group}")
  endforeach()
  set_target_properties(${target} PROPERTIES UNITY_BUILD ${TROUPE_UNITY} UNITY_BUILD_MODE GROUP)
  # g++ takes a file that is included for a header.
  target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
endfunction()

# A library of one folder: every .cpp below it (main programs are named main_*.cpp and stay out).
function(troupe_library folder)
  cmake_parse_arguments(arg "" "" "USES" ${ARGN})
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cpp)
  list(FILTER sources EXCLUDE REGEX "/helper/|/guest/|/module/|/libtroupe/|/runtime/base/|/main_[a-z_]+\\.cpp$")
  add_library(troupe_${folder} STATIC ${sources})
  troupe_unite(troupe_${folder} "${sources}")
  target_link_libraries(troupe_${folder} PUBLIC $<BUILD_INTERFACE:troupe_flags> ${arg_USES})
endfunction()

# Parsed once for all files of a target instead of once for each. An absolute path would keep checkouts from sharing
# the compiler cache.
function(troupe_prelude target header)
  target_precompile_headers(${target} PRIVATE <${header}>)
endfunction()

# Templates take up to twice as long to compile at -O2 as at -O1 and run no faster: no hot loop lives in such a folder.
function(troupe_compile_fast target)
  # g++ 12 sees writes beyond short strings there that are none.
  target_compile_options(${target} PRIVATE $<$<CONFIG:Release>:-O1> -Wno-array-bounds -Wno-stringop-overflow)
endfunction()
