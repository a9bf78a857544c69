# The two precompiled headers that all targets of the development build share; see docs/internals/building.md.
# The library NAME_prelude_code holds the code of the header's inline functions, which no other object then contains.
function(troupe_shared_prelude name)
  set(target ${name}_prelude)
  set(header ${CMAKE_BINARY_DIR}/CMakeFiles/${target}.dir/cmake_pch.hxx.pch)
  add_custom_command(OUTPUT ${target}.o DEPENDS ${header}
    COMMAND ${CMAKE_CXX_COMPILER} -c ${header} -o ${target}.o -ffunction-sections -fdata-sections ${sanitizer_flags})
  file(CONFIGURE OUTPUT empty.cpp CONTENT "") # CMake precompiles only for a target with a source
  add_library(${target} OBJECT ${CMAKE_BINARY_DIR}/empty.cpp)
  target_precompile_headers(${target} PRIVATE <cmake/dev/${name}_prelude.hpp>)
  target_compile_options(${target} PRIVATE -fpch-codegen)
  target_link_libraries(${target} PRIVATE troupe_messages ${ARGN})
  add_library(${target}_code STATIC ${CMAKE_BINARY_DIR}/${target}.o)
  set_target_properties(${target}_code PROPERTIES LINKER_LANGUAGE CXX)
  add_dependencies(${target}_code ${target})
endfunction()

troupe_shared_prelude(base)
troupe_shared_prelude(actors caf::caf spdlog::spdlog)
