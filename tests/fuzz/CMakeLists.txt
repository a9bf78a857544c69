# The fuzz targets and the few sources that they need; see README.md. A normal build replays the seeds. A build whose
# TROUPE_SANITIZE has fuzzer-no-link, which fuzz.py configures, links the same sources with libFuzzer.
set(parsers
  actors/config/schedule.cpp actors/config/snapshot_pattern.cpp actors/config/time_layout.cpp
  backends/image/bounded_yaml.cpp backends/image/image_files.cpp backends/image/multipart.cpp backends/image/qcow2_header.cpp
  backends/image/helper/deflate_blocks.cpp backends/image/oci/image_config.cpp backends/instance/application/dhcp_message.cpp
  backends/image/remote/simplestreams.cpp backends/image/template_engine.cpp backends/image/template_parse.cpp
  backends/instance/helper/confined.cpp backends/instance/helper/open_confined.cpp backends/instance/helper/sftp.cpp
  backends/instance/helper/tree_sync.cpp
  backends/transfer/stream/send_stream.cpp
  gateway/http/http_parser.cpp gateway/http/http_request.cpp gateway/http/proxy_header.cpp
  gateway/http/websocket_frames.cpp gateway/oidc/jwt.cpp gateway/views/filter.cpp
  runtime/base/encoding.cpp runtime/base/truncation.cpp runtime/listen_address.cpp)
list(TRANSFORM parsers PREPEND ${CMAKE_SOURCE_DIR}/)
file(GLOB targets CONFIGURE_DEPENDS *_targets.cpp)

add_library(fuzz_targets OBJECT ${targets} ${parsers})
target_link_libraries(fuzz_targets PUBLIC troupe_base Boost::headers OpenSSL::Crypto PkgConfig::yaml re2::re2
  wslay::wslay)
# What the unused functions of these sources call need not be linked.
target_compile_options(fuzz_targets PRIVATE -ffunction-sections -fdata-sections)
target_link_options(fuzz_targets PUBLIC -Wl,--gc-sections)

if(TROUPE_SANITIZE MATCHES fuzzer-no-link)
  add_executable(troupe-fuzz main_libfuzzer.cpp)
  target_link_libraries(troupe-fuzz PRIVATE fuzz_targets)
  target_link_options(troupe-fuzz PRIVATE -fsanitize=fuzzer)
  return()
endif()

troupe_compile_fast(fuzz_targets) # as a release is compiled, so that stack frames have the same size
troupe_always_optimize(fuzz_targets)
troupe_unite(fuzz_targets "${parsers}")
add_executable(fuzz_replay main_replay.cpp)
target_link_libraries(fuzz_replay PRIVATE fuzz_targets)
# The stack of the daemon's blocking threads. Sanitizers need more.
target_compile_definitions(fuzz_replay PRIVATE TROUPE_REPLAY_STACK=$<IF:$<BOOL:${TROUPE_SANITIZE}>,8388608,524288>)
troupe_test(fuzz_replay 900 /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/fuzz.py --replay $<TARGET_FILE:fuzz_replay>)
troupe_covers(fuzz_replay tests/fuzz/)
