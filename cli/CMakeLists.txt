add_subdirectory(libtroupe)
# Static, as in backends/: the shared libarchive drags XML and ICU in, and so would formats that are not written here.
find_library(archive_static libarchive.a REQUIRED)
troupe_library(cli USES troupe_base troupe_client Boost::headers wslay::wslay yaml-cpp nlohmann_json::nlohmann_json
  ${archive_static} z OpenSSL::SSL OpenSSL::Crypto avahi::avahi)
troupe_compile_fast(troupe_cli)
target_link_options(troupe_cli PUBLIC -Wl,--gc-sections)
target_precompile_headers(troupe_cli PRIVATE <nlohmann/json.hpp> <string> <vector> <functional>)

# Most commands are over sooner than these libraries are tied together by the loader. What is found in the static ones is
# not looked for in the shared ones, which are left out then.
foreach(lib capnp-rpc capnp kj-tls kj-async kj yaml-cpp)
  find_library(${lib}_static lib${lib}.a REQUIRED)
  list(APPEND static_libraries ${${lib}_static})
endforeach()
add_executable(troupe main_troupe.cpp)
target_link_libraries(troupe PRIVATE troupe_cli troupe_base troupe_client troupe_messages ${static_libraries})
target_link_options(troupe PRIVATE -Wl,--as-needed)
