# Not a unity build: a program gets only the objects that it calls.
file(GLOB sources CONFIGURE_DEPENDS *.cpp)
add_library(troupe_base STATIC ${sources})
target_link_libraries(troupe_base PUBLIC troupe_messages OpenSSL::Crypto)
troupe_compile_fast(troupe_base)
troupe_prelude(troupe_base base)
