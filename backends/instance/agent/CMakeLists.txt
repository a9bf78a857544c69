# Our program inside virtual machines: static, because any Linux must run it. The tree that it serves is its own root.
file(GLOB agent_guest CONFIGURE_DEPENDS guest/*.cpp)
add_executable(troupe-agent ${agent_guest} line.cpp streams.cpp ../frame.cpp
  ../helper/answer.cpp ../helper/confined.cpp ../helper/file_service.cpp ../helper/sftp.cpp ../helper/tree_sync.cpp)
add_dependencies(troupe-agent troupe_messages)
target_link_libraries(troupe-agent PRIVATE troupe_flags $<TARGET_FILE:troupe_messages>)
foreach(lib capnp-rpc capnp kj-async kj)
  find_library(${lib}_static lib${lib}.a REQUIRED)
  target_link_libraries(troupe-agent PRIVATE ${${lib}_static})
endforeach()
target_compile_options(troupe-agent PRIVATE -Os -ffunction-sections)
target_link_options(troupe-agent PRIVATE -s -Wl,--gc-sections)
if(NOT TROUPE_SANITIZE) # which has no static form
  target_link_options(troupe-agent PRIVATE -static)
endif()
