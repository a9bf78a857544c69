# Toolchain file for another architecture: the cross compiler that packaging/toolchain has found or installed, and the libraries
# that packaging/sysroot has unpacked. TROUPE_TRIPLET is for example aarch64-linux-gnu.
list(APPEND CMAKE_TRY_COMPILE_PLATFORM_VARIABLES TROUPE_TRIPLET)
set(CMAKE_SYSTEM_NAME Linux)
string(REGEX REPLACE "-.*" "" CMAKE_SYSTEM_PROCESSOR ${TROUPE_TRIPLET})
string(REPLACE powerpc ppc CMAKE_SYSTEM_PROCESSOR ${CMAKE_SYSTEM_PROCESSOR})
set(CMAKE_C_COMPILER ${TROUPE_TRIPLET}-gcc)
set(CMAKE_CXX_COMPILER ${TROUPE_TRIPLET}-g++)
set(CMAKE_LIBRARY_ARCHITECTURE ${TROUPE_TRIPLET})
set(CMAKE_SKIP_RPATH ON)

set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
foreach(kind LIBRARY INCLUDE PACKAGE)
  set(CMAKE_FIND_ROOT_PATH_MODE_${kind} ONLY)
endforeach()
set(ENV{PKG_CONFIG_SYSROOT_DIR} ${CMAKE_SYSROOT})
set(ENV{PKG_CONFIG_LIBDIR} ${CMAKE_SYSROOT}/usr/lib/${TROUPE_TRIPLET}/pkgconfig:${CMAKE_SYSROOT}/usr/share/pkgconfig)
# Only Debian's compilers know these directories by themselves.
set(CMAKE_C_FLAGS_INIT "-idirafter ${CMAKE_SYSROOT}/usr/include/${TROUPE_TRIPLET} -B${CMAKE_SYSROOT}/usr/lib/${TROUPE_TRIPLET}")
set(CMAKE_CXX_FLAGS_INIT ${CMAKE_C_FLAGS_INIT})
set(CMAKE_EXE_LINKER_FLAGS_INIT -Wl,-rpath-link,${CMAKE_SYSROOT}/usr/lib/${TROUPE_TRIPLET})

# Code generators run on the build host.
set(CAPNP_EXECUTABLE /usr/bin/capnp CACHE FILEPATH "")
set(CAPNPC_CXX_EXECUTABLE /usr/bin/capnpc-c++ CACHE FILEPATH "")
