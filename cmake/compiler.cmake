# Refuses a compiler that is too old, and sets up GCC's C++ library for clang and for the built programs.
set(needed_GNU 16)
set(needed_Clang 22)
if(TROUPE_AGENT_ONLY) # for ppc64le and s390x, Debian 12's cross compilers are the only ones
  set(needed_GNU 12)
elseif(CMAKE_CROSSCOMPILING) # Debian 13's
  set(needed_GNU 14)
endif()
if(CMAKE_CXX_COMPILER_VERSION VERSION_LESS "${needed_${CMAKE_CXX_COMPILER_ID}}")
  message(FATAL_ERROR "Troupe needs GCC ${needed_GNU} or clang ${needed_Clang}, but ${CMAKE_CXX_COMPILER} is version "
    "${CMAKE_CXX_COMPILER_VERSION}. See docs/internals/building.md.")
endif()

set(gcc ${CMAKE_CXX_COMPILER})
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang)
  set(gcc g++)
endif()
execute_process(COMMAND ${gcc} -print-libgcc-file-name OUTPUT_VARIABLE libgcc COMMAND_ERROR_IS_FATAL ANY)
cmake_path(GET libgcc PARENT_PATH gcc_directory)
cmake_path(NORMAL_PATH gcc_directory)
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang) # it would take the distribution's older library
  string(APPEND CMAKE_CXX_FLAGS " --gcc-install-dir=${gcc_directory}")
endif()

# A GCC that was built for a glibc before 2.30, as conda-forge's is, measures timeouts by the wall clock. If that is set
# back by an hour, a wait of a second takes an hour. The C++ library's headers use the monotonic clock with these.
foreach(function COND_CLOCKWAIT MUTEX_CLOCKLOCK RWLOCK_CLOCKLOCK)
  add_compile_definitions(_GLIBCXX_USE_PTHREAD_${function}=1)
endforeach()

# packaging/build copies this file, and the libgcc beside it, into the packages.
execute_process(COMMAND ${gcc} -print-file-name=libstdc++.so OUTPUT_VARIABLE libstdcxx OUTPUT_STRIP_TRAILING_WHITESPACE
  COMMAND_ERROR_IS_FATAL ANY)
file(REAL_PATH ${libstdcxx} libstdcxx)
set(TROUPE_LIBSTDCXX ${libstdcxx} CACHE INTERNAL "the C++ library that the programs are linked with")
cmake_path(GET libstdcxx PARENT_PATH CMAKE_BUILD_RPATH)
