option(TROUPE_DEV "the development build, which needs clang 19 and mold: compiles fast, runs slowly" OFF)

add_library(troupe_flags INTERFACE)
# No -Werror: a newer compiler has new warnings, which must not keep anybody from building. .ci/run fails on them.
target_compile_options(troupe_flags INTERFACE -Wall -Wextra -Wno-missing-field-initializers)
# -Wshadow=local: files that are compiled together see each other's names.
# g++ collects its garbage from 1.2 GB on instead of from 256 MB, which saves a tenth of its time.
target_compile_options(troupe_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wshadow=local --param=ggc-min-heapsize=600000>)
target_include_directories(troupe_flags INTERFACE ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
if(TROUPE_SANITIZE)
  set(sanitizer_flags -fsanitize=${TROUPE_SANITIZE} -fno-omit-frame-pointer)
  # g++ 12 sees ghosts in instrumented standard headers.
  target_compile_options(troupe_flags INTERFACE ${sanitizer_flags}
    $<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized -Wno-array-bounds -Wno-stringop-overread -Wno-restrict>)
  target_link_options(troupe_flags INTERFACE -fsanitize=${TROUPE_SANITIZE})
  if(TROUPE_DEV AND TROUPE_SANITIZE STREQUAL address)
    target_compile_definitions(troupe_flags INTERFACE __SANITIZE_ADDRESS__) # as g++ does
  endif()
endif()

if(TROUPE_DEV)
  # Debian's libraries were compiled by g++, which mangles some templates as clang 17 did.
  # -pthread: some packages add it, and a precompiled header serves only sources that agree on it.
  add_compile_options(-fclang-abi-compat=17 -pthread "SHELL:-include ${CMAKE_SOURCE_DIR}/cmake/dev/kj_compat.hpp")
  add_compile_options(-Wno-deprecated-declarations) # libstdc++ 12's std::stable_sort causes it. CI has g++ look, too
  # A prelude's object refers to libraries that a program does not link if it does not use them.
  add_link_options(-fuse-ld=mold -Wl,--gc-sections,--as-needed)
endif()
