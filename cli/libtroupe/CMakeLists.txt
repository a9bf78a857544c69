# The client library of the message bus, for programs outside this tree: find_package(troupe), link troupe::client.
include(GNUInstallDirs)
include(CMakePackageConfigHelpers)

set(sources client.cpp controller.cpp event_inbox.cpp follow.cpp subscribe.cpp)
add_library(troupe_client STATIC ${sources})
troupe_unite(troupe_client "${sources}")
add_library(troupe::client ALIAS troupe_client)
target_link_libraries(troupe_client PUBLIC troupe_messages CapnProto::capnp-rpc CapnProto::kj-tls OpenSSL::Crypto)
target_compile_features(troupe_client PUBLIC cxx_std_20) # programs that were written for C++20 keep building
target_include_directories(troupe_client PUBLIC $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}>
  $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}> $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}/troupe>
  $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}/troupe/messages/compat>)

set(package ${CMAKE_INSTALL_LIBDIR}/cmake/troupe)
set_target_properties(troupe_client PROPERTIES EXPORT_NAME client)
set_target_properties(troupe_messages PROPERTIES EXPORT_NAME messages)
install(TARGETS troupe_client troupe_messages EXPORT troupe ARCHIVE COMPONENT client)
install(EXPORT troupe FILE troupe-targets.cmake NAMESPACE troupe:: DESTINATION ${package} COMPONENT client)
install(DIRECTORY troupe/ DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/troupe COMPONENT client)
install(DIRECTORY ${CMAKE_SOURCE_DIR}/messages/ ${CMAKE_BINARY_DIR}/messages/
  DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/troupe/messages COMPONENT client
  FILES_MATCHING PATTERN *.capnp PATTERN *.hpp PATTERN *.h
  PATTERN CMakeFiles EXCLUDE PATTERN fresh EXCLUDE)
write_basic_package_version_file(troupe-config-version.cmake COMPATIBILITY SameMinorVersion)
install(FILES troupe-config.cmake ${CMAKE_CURRENT_BINARY_DIR}/troupe-config-version.cmake DESTINATION ${package}
  COMPONENT client)
