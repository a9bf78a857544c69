# libnftables is opened on demand (see firewall/nft.hpp): only its header is used here.
troupe_library(net USES troupe_base PkgConfig::nl OpenSSL::SSL ${CMAKE_DL_LIBS})
troupe_compile_fast(troupe_net)
troupe_prelude(troupe_net messages/prelude.hpp)
target_include_directories(troupe_net SYSTEM PRIVATE ${nftables_INCLUDE_DIRS})

# The forwarder of proxy devices: a process of its own for each, small.
file(GLOB proxy_helper CONFIGURE_DEPENDS proxy/helper/*.cpp)
add_executable(troupe-proxy proxy/main_troupe_proxy.cpp proxy_address.cpp cidr.cpp ${CMAKE_SOURCE_DIR}/messages/error.cpp
  ${proxy_helper})
target_link_libraries(troupe-proxy PRIVATE troupe_flags)

# The server of the network zones.
file(GLOB zones_helper CONFIGURE_DEPENDS zones/helper/*.cpp)
add_executable(troupe-dns zones/main_troupe_dns.cpp cidr.cpp ${CMAKE_SOURCE_DIR}/messages/error.cpp ${zones_helper})
target_link_libraries(troupe-dns PRIVATE troupe_flags PkgConfig::ldns OpenSSL::Crypto)
