troupe_library(runtime USES troupe_base PkgConfig::uv caf::caf spdlog::spdlog CLI11::CLI11)
troupe_compile_fast(troupe_runtime)
troupe_prelude(troupe_runtime messages/prelude.hpp)
