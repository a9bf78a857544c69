# Apart, so that nothing of the gateway waits for what its own code is generated from.
add_custom_command(
  OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/migration.pb.cc ${CMAKE_CURRENT_BINARY_DIR}/migration.pb.h
  COMMAND protobuf::protoc --cpp_out=${CMAKE_CURRENT_BINARY_DIR} --proto_path=${CMAKE_CURRENT_SOURCE_DIR}/migration
    migration.proto
  DEPENDS migration/migration.proto VERBATIM)
add_library(troupe_wire STATIC ${CMAKE_CURRENT_BINARY_DIR}/migration.pb.cc)
target_include_directories(troupe_wire SYSTEM PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(troupe_wire PRIVATE protobuf::libprotobuf-lite)
set_source_files_properties(migration/wire.cpp PROPERTIES COMPILE_OPTIONS "-isystem;${CMAKE_CURRENT_BINARY_DIR}"
  OBJECT_DEPENDS ${CMAKE_CURRENT_BINARY_DIR}/migration.pb.h)

troupe_library(gateway USES troupe_actors troupe_wire CapnProto::capnp-rpc Boost::headers wslay::wslay OpenSSL::SSL re2::re2)
target_link_libraries(troupe_gateway PRIVATE zstd::zstd)
troupe_compile_fast(troupe_gateway)
troupe_thin_archives()
troupe_prelude(troupe_gateway actors <actors/prelude.hpp>)
troupe_replaceable(bus/member_handlers.cpp http/http_exchange.cpp http/http_server.cpp http/tls_dial.cpp rest/resources.cpp)
# The tests link the same object with their hooks, and with other storage drivers.
add_library(trouped_main OBJECT main_trouped.cpp)
target_link_libraries(trouped_main PUBLIC troupe_gateway)
troupe_compile_fast(trouped_main)
troupe_prelude(trouped_main actors)
add_executable(trouped)
target_link_libraries(trouped PRIVATE trouped_main troupe_glibc_compat)
