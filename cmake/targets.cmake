# How libraries and helper programs are declared; see docs/internals/building.md.
option(TROUPE_UNITY "compile the files of a directory together, in groups: a clean build takes half as long" ON)

# Compiles the sources in unity groups, one or more for each directory. What the files of a group have in common is
# compiled once, but a changed file rebuilds its group.
function(troupe_unite target sources)
  set(group_size 18)
  if(TROUPE_DEV AND target STREQUAL troupe_actors)
    set(group_size 8)
  endif()
  foreach(source ${sources})
    get_filename_component(source ${source} ABSOLUTE)
    file(STRINGS ${source} opened REGEX "^using (enum|namespace) ") # would be open for those after it, too
    list(FILTER opened EXCLUDE REGEX "^using namespace (troupe|troupe::test|std::[a-z_]*literals);") # all tests open these
    if(opened OR source MATCHES "/main_[a-z_]+\\.cpp$")
      continue()
    endif()
    file(RELATIVE_PATH directory ${CMAKE_SOURCE_DIR} ${source}/..)
    string(MAKE_C_IDENTIFIER "${directory}" directory)
    list(LENGTH before_${directory} group)
    math(EXPR group "${group} / ${group_size}")
    list(APPEND before_${directory} ${source})
    set_source_files_properties(${source} PROPERTIES UNITY_GROUP "${directory}_${group}")
  endforeach()
  set_target_properties(${target} PROPERTIES UNITY_BUILD ${TROUPE_UNITY} UNITY_BUILD_MODE GROUP)
  # g++ takes a file that is included for a header.
  target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
endfunction()

# The library of a top-level directory: every .cpp below it, except those of programs and those in EXCEPT.
function(troupe_library directory)
  cmake_parse_arguments(arg "" "" "USES;EXCEPT" ${ARGN})
  file(GLOB_RECURSE sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *.cpp)
  list(FILTER sources EXCLUDE REGEX "(^|/)(helper/|guest/|module/|libtroupe/|main_[a-z_]+\\.cpp$)")
  list(REMOVE_ITEM sources ${arg_EXCEPT} "")
  add_library(troupe_${directory} STATIC ${sources})
  troupe_unite(troupe_${directory} "${sources}")
  target_link_libraries(troupe_${directory} PUBLIC $<BUILD_INTERFACE:troupe_flags> ${arg_USES})
endfunction()

# The libraries of the calling directory only name their objects, and have no index, which mold does not need. That saves
# seconds after each edit, but they cannot be installed.
macro(troupe_thin_archives)
  if(TROUPE_DEV)
    set(CMAKE_CXX_ARCHIVE_CREATE "<CMAKE_AR> qcST <TARGET> <OBJECTS>")
    set(CMAKE_CXX_ARCHIVE_FINISH "")
  endif()
endmacro()

# Gives a target its precompiled header: the shared one (`base` or `actors`) in the development build, and otherwise
# its own of the further arguments. They are in angle brackets, because an absolute path would keep checkouts from
# sharing the compiler cache.
function(troupe_prelude target shared)
  if(TROUPE_DEV)
    target_precompile_headers(${target} REUSE_FROM ${shared}_prelude)
    target_link_libraries(${target} PRIVATE ${shared}_prelude_code)
  elseif(ARGN)
    target_precompile_headers(${target} PRIVATE ${ARGN})
  endif()
endfunction()

# For code that handles each byte or record: optimized in the development build too, so without a shared prelude.
function(troupe_always_optimize target)
  if(TROUPE_DEV)
    target_compile_options(${target} PRIVATE -O1)
  endif()
endfunction()

# Templates take up to twice as long to compile at -O2 as at -O1 and run no faster: no hot loop lives in such a directory.
function(troupe_compile_fast target)
  # g++ 12 sees writes beyond short strings there that are none.
  target_compile_options(${target} PRIVATE $<$<CONFIG:Release>:-O1> $<$<CXX_COMPILER_ID:GNU>:-Wno-array-bounds -Wno-stringop-overflow>)
endfunction()

# A libstdc++.a that was built for a glibc before 2.34, as conda-forge's is, has only weak references to the functions of
# threads. The linker would leave them out, and the program would call a null pointer.
function(troupe_link_statically target)
  set(functions cond_broadcast cond_destroy cond_signal cond_wait create detach getspecific join key_create key_delete
    mutex_lock mutex_unlock once rwlock_rdlock rwlock_unlock rwlock_wrlock setspecific)
  list(TRANSFORM functions PREPEND -Wl,-u,pthread_)
  target_link_options(${target} PRIVATE -static -Wl,--gc-sections,-u,sched_yield ${functions})
endfunction()

# For a program that is confined or static, which a sanitizer's runtime cannot be. A sanitized build copies it from the
# development build, where the target `helpers` builds all such programs.
add_custom_target(helpers ALL)
function(troupe_without_sanitizer name)
  if(NOT TROUPE_SANITIZE)
    add_dependencies(helpers ${name})
    return()
  endif()
  set_target_properties(${name} PROPERTIES EXCLUDE_FROM_ALL ON OUTPUT_NAME ${name}-sanitized)
  add_custom_target(copy_${name} ${CMAKE_COMMAND} -E copy_if_different ${CMAKE_SOURCE_DIR}/build/dev/bin/${name} ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/${name})
  add_dependencies(helpers copy_${name})
endfunction()

# A program that the daemon starts, from the sources that match the patterns. It keeps only the functions that it calls,
# so it needs only their libraries.
function(troupe_helper name)
  cmake_parse_arguments(arg "" "" "USES" ${ARGN})
  file(GLOB sources CONFIGURE_DEPENDS ${arg_UNPARSED_ARGUMENTS})
  add_executable(${name} ${sources})
  troupe_unite(${name} "${sources}")
  troupe_prelude(${name} base)
  target_link_libraries(${name} PRIVATE ${arg_USES} troupe_helper_base troupe_glibc_compat)
  target_link_options(${name} PRIVATE -Wl,--gc-sections,--as-needed)
  troupe_without_sanitizer(${name})
endfunction()

# Sources that a test program replaces with its own, or whose functions it wraps. Each must be an object by itself.
function(troupe_replaceable)
  set_source_files_properties(${ARGN} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
endfunction()
