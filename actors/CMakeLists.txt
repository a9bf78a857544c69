troupe_library(actors USES troupe_runtime troupe_persist troupe_backends troupe_net troupe_scheduling argon2::argon2 re2::re2)
troupe_compile_fast(troupe_actors)
troupe_thin_archives()
troupe_prelude(troupe_actors actors <actors/prelude.hpp>)
troupe_replaceable(cloud/test_instances.cpp cluster/membership.cpp records/records.cpp)

# The list of all TYPE_hooks.cpp, for resources/hooks.cpp.
file(GLOB_RECURSE hooks CONFIGURE_DEPENDS *_hooks.cpp)
list(TRANSFORM hooks REPLACE "^.*/([a-z_]+)_hooks\\.cpp$" "TROUPE_HOOKS(\\1)\n")
string(JOIN "" hooks ${hooks})
file(CONFIGURE OUTPUT resource_hooks.inc CONTENT "${hooks}")
