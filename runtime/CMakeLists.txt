file(GLOB base RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} base/*.cpp)
troupe_library(runtime EXCEPT ${base} USES troupe_base PkgConfig::uv caf::caf spdlog::spdlog CLI11::CLI11 Boost::context)
troupe_compile_fast(troupe_runtime)
troupe_prelude(troupe_runtime base)
