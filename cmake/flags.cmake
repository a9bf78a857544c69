option(TROUPE_DEV "the development build, which needs clang 22 and mold: compiles fast, runs slowly" OFF)

add_library(troupe_flags INTERFACE)
# No -Werror: a newer compiler has new warnings, which must not keep anybody from building. .ci/run fails on them.
target_compile_options(troupe_flags INTERFACE -Wall -Wextra -Wno-missing-field-initializers)
# -Wshadow=local: files that are compiled together see each other's names.
# g++ collects its garbage from 1.2 GB on instead of from 256 MB, which saves a tenth of its time.
target_compile_options(troupe_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wshadow=local --param=ggc-min-heapsize=600000>)
target_include_directories(troupe_flags INTERFACE ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${CMAKE_SOURCE_DIR}/messages/compat)
if(TROUPE_SANITIZE)
  set(sanitizer_flags -fsanitize=${TROUPE_SANITIZE} -fno-omit-frame-pointer)
  # g++ gives false warnings in instrumented standard headers.
  target_compile_options(troupe_flags INTERFACE ${sanitizer_flags}
    $<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized -Wno-array-bounds -Wno-stringop-overread -Wno-restrict>)
  target_link_options(troupe_flags INTERFACE -fsanitize=${TROUPE_SANITIZE})
  if(TROUPE_DEV AND TROUPE_SANITIZE STREQUAL address)
    target_compile_definitions(troupe_flags INTERFACE __SANITIZE_ADDRESS__) # as g++ does
  endif()
endif()

if(TROUPE_DEV)
  # Debian 12's libraries were compiled by g++ 12, which mangles some templates as clang 17 did.
  # -pthread: some packages add it, and a precompiled header serves only sources that agree on it.
  add_compile_options(-fclang-abi-compat=17 -pthread)
  # A prelude's object refers to libraries that a program does not link if it does not use them.
  add_link_options(-Wl,--gc-sections,--as-needed)
endif()
