add_subdirectory(libtroupe)
# Static, as in backends/: the shared libarchive drags XML and ICU in, and so would formats that are not written here.
find_library(archive_static libarchive.a REQUIRED)
find_library(expat_static libexpat.a REQUIRED)
troupe_library(cli USES troupe_base troupe_client Boost::headers wslay::wslay yaml-cpp nlohmann_json::nlohmann_json
  ${archive_static} ${expat_static} z OpenSSL::SSL OpenSSL::Crypto avahi::avahi)
troupe_compile_fast(troupe_cli)
target_compile_options(troupe_cli PRIVATE -ffunction-sections -fdata-sections)
target_link_options(troupe_cli PUBLIC -Wl,--gc-sections)
troupe_prelude(troupe_cli base <nlohmann/json.hpp> <tl/expected.hpp> <charconv> <chrono> <functional> <iostream> <set>
  <span> <variant>)

# Most commands are over sooner than these libraries are tied together by the loader. What is found in the static ones is
# not looked for in the shared ones, which are left out then.
foreach(lib capnp-rpc capnp kj-tls kj-async kj yaml-cpp)
  find_library(${lib}_static lib${lib}.a REQUIRED)
  list(APPEND static_libraries ${${lib}_static})
endforeach()
add_executable(troupe main_troupe.cpp)
target_link_libraries(troupe PRIVATE troupe_cli troupe_base troupe_client troupe_messages troupe_glibc_compat ${static_libraries})
target_link_options(troupe PRIVATE -Wl,--as-needed)

# Static, because it runs on any Linux. It takes the library's file, and so only what it calls of that.
add_executable(troupe-migrate main_troupe_migrate.cpp)
add_dependencies(troupe-migrate troupe_cli)
foreach(lib ssl crypto z)
  find_library(${lib}_static lib${lib}.a REQUIRED)
  list(APPEND migrate_libraries ${${lib}_static})
endforeach()
target_link_libraries(troupe-migrate PRIVATE troupe_flags CLI11::CLI11 $<TARGET_FILE:troupe_cli> $<TARGET_FILE:troupe_base>
  $<TARGET_FILE:troupe_messages> ${static_libraries} ${archive_static} ${expat_static} ${migrate_libraries})
troupe_compile_fast(troupe-migrate)
troupe_prelude(troupe-migrate base)
troupe_link_statically(troupe-migrate)
troupe_without_sanitizer(troupe-migrate)
