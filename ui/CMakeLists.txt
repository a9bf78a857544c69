# The page, in the folder beside bin/ where the daemon looks for it. Node.js builds it; nothing of Node.js is installed with it.
find_program(NODE node REQUIRED)
execute_process(COMMAND ${NODE} --print process.versions.node OUTPUT_VARIABLE node_version OUTPUT_STRIP_TRAILING_WHITESPACE)
if(node_version VERSION_LESS 26)
  message(FATAL_ERROR "Troupe needs Node.js 26, but ${NODE} is version ${node_version}. See docs/internals/building.md.")
endif()
find_program(NPM npm REQUIRED)
set(installed ${CMAKE_CURRENT_SOURCE_DIR}/node_modules/.package-lock.json)
file(GLOB_RECURSE sources CONFIGURE_DEPENDS src/* ../docs/how-to/*.md)

add_custom_command(OUTPUT ${installed}
  COMMAND ${NPM} ci --include=dev --no-audit --no-fund --ignore-scripts --loglevel=error
  DEPENDS package-lock.json
  WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}
  COMMENT "Installing the packages of the web UI")
add_custom_command(OUTPUT ${CMAKE_BINARY_DIR}/ui/index.html
  COMMAND ${NODE} ${CMAKE_CURRENT_SOURCE_DIR}/build.mjs ${CMAKE_BINARY_DIR}/ui
  DEPENDS build.mjs tsconfig.json ${installed} ${sources}
  COMMENT "Building the web UI")
add_custom_target(web_ui ALL DEPENDS ${CMAKE_BINARY_DIR}/ui/index.html)
