# Not a unity build: a program gets only the objects that it calls.
file(GLOB sources CONFIGURE_DEPENDS *.cpp)
add_library(troupe_base STATIC ${sources})
target_link_libraries(troupe_base PUBLIC troupe_messages OpenSSL::Crypto)
troupe_compile_fast(troupe_base)
troupe_prelude(troupe_base base)

# Each packaged program links this directly.
add_library(troupe_glibc_compat OBJECT glibc_compat.c)
set_target_properties(troupe_glibc_compat PROPERTIES COMPILE_OPTIONS "-O2;-fPIC;-fno-math-errno;-fvisibility=hidden")
