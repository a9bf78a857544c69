cmake_minimum_required(VERSION 3.25)
include(cmake/version.cmake)
project(troupe VERSION ${release} LANGUAGES C CXX)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
set(CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/cmake)
set(TROUPE_SANITIZE "" CACHE STRING "address or thread: build with that sanitizer")

find_program(CCACHE ccache)
if(CCACHE)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_SOURCE_DIR}/cmake/cached_compile.sh)
  add_compile_options($<$<COMPILE_LANG_AND_ID:CXX,GNU>:-fpch-preprocess>)
  # Checkouts share the cache only if __FILE__ does not name the checkout's directory.
  add_compile_options(-fmacro-prefix-map=${CMAKE_SOURCE_DIR}/=)
endif()

include(flags)
option(TROUPE_AGENT_ONLY "build only the agent, for VMs of another architecture" OFF)
if(TROUPE_AGENT_ONLY)
  find_package(CapnProto REQUIRED)
  find_package(nlohmann_json 3.11 REQUIRED)
  add_subdirectory(messages)
  add_subdirectory(backends/instance/agent)
  return()
endif()
include(packages)
enable_testing()

# The order is the order of who may know whom: see docs/architecture.md.
add_subdirectory(messages)
add_subdirectory(runtime/base)
add_subdirectory(persist)
add_subdirectory(backends)
add_subdirectory(net)
add_subdirectory(runtime)
add_subdirectory(scheduling)
add_subdirectory(actors)
add_subdirectory(gateway)
add_subdirectory(cli)
add_subdirectory(ui ui-build) # ui/ of the build folder is the page itself
# What runs on a server, without tests, benchmarks and examples.
add_custom_target(products DEPENDS trouped troupe troupe-migrate troupe-lxc troupe-qemu troupe-agent troupe-syscalls troupe-proxy troupe-dns
  troupe-fence troupe-unpack troupe-pack troupe-convert troupe-receive troupe-rsync troupe-restic troupe-zfs troupe-ceph troupe-sinks troupe-web web_ui)
add_subdirectory(tests)
add_subdirectory(examples)
