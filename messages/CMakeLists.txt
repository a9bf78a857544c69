file(GLOB schemas CONFIGURE_DEPENDS *.capnp)
foreach(schema ${schemas})
  get_filename_component(name ${schema} NAME)
  list(APPEND schema_sources ${CMAKE_CURRENT_BINARY_DIR}/${name}.c++)
  list(APPEND schema_headers ${CMAKE_CURRENT_BINARY_DIR}/${name}.h)
endforeach()

# All at once: schemas import each other, so a change of one may change the code of any. Only what did change is
# copied to where it is compiled from, so that a new method in one does not rebuild everything.
add_custom_command(
  OUTPUT ${schema_sources} ${schema_headers}
  COMMAND ${CMAKE_COMMAND} -E make_directory ${CMAKE_CURRENT_BINARY_DIR}/fresh
  COMMAND ${CAPNP_EXECUTABLE} compile -o ${CAPNPC_CXX_EXECUTABLE}:${CMAKE_CURRENT_BINARY_DIR}/fresh
    --src-prefix=${CMAKE_SOURCE_DIR} -I ${CMAKE_SOURCE_DIR} -I ${CAPNP_INCLUDE_DIRECTORY} ${schemas}
  COMMAND ${CMAKE_COMMAND} -E copy_directory_if_different ${CMAKE_CURRENT_BINARY_DIR}/fresh/messages ${CMAKE_CURRENT_BINARY_DIR}
  DEPENDS ${schemas}
  COMMENT "Compiling Cap'n Proto schemas" VERBATIM)

troupe_library(messages USES CapnProto::capnp nlohmann_json::nlohmann_json)
target_sources(troupe_messages PRIVATE ${schema_sources} ${schema_headers})
set_target_properties(troupe_messages PROPERTIES POSITION_INDEPENDENT_CODE ON) # it becomes part of the daemon's modules
target_compile_options(troupe_messages PRIVATE -ffunction-sections -fdata-sections)
# Helper programs link these without Cap'n Proto.
set_source_files_properties(error.cpp json_text.cpp release.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# The schemas of interfaces need the RPC library, so each is an object of its own. The others are only tables.
foreach(schema source IN ZIP_LISTS schemas schema_sources)
  file(STRINGS ${schema} interfaces REGEX "^ *interface ")
  if(interfaces)
    set_source_files_properties(${source} PROPERTIES COMPILE_OPTIONS $<$<CONFIG:Release>:-O1>)
  else()
    set_source_files_properties(${source} PROPERTIES UNITY_GROUP schemas)
  endif()
endforeach()
