# What the daemon shares with the helper programs below.
set(shared cidr.cpp proxy_address.cpp)
add_library(troupe_addresses STATIC ${shared})
troupe_unite(troupe_addresses "${shared}")
troupe_prelude(troupe_addresses base)
target_link_libraries(troupe_addresses PUBLIC troupe_base)

# libnftables is opened on demand (see firewall/nft.hpp): only its header is used here.
troupe_library(net EXCEPT ${shared} USES troupe_addresses PkgConfig::nl OpenSSL::SSL ${CMAKE_DL_LIBS})
troupe_compile_fast(troupe_net)
troupe_prelude(troupe_net base <messages/prelude.hpp>)
target_include_directories(troupe_net SYSTEM PRIVATE ${nftables_INCLUDE_DIRS})
target_link_options(troupe_net INTERFACE -Wl,--export-dynamic-symbol=nftnl_set_nlmsg_parse) # see firewall/nft.cpp

# The forwarder of proxy devices: a process of its own for each, small.
troupe_helper(troupe-proxy proxy/main_troupe_proxy.cpp proxy/helper/*.cpp USES troupe_addresses PkgConfig::nl)
target_sources(troupe-proxy PRIVATE netlink.cpp sysctl.cpp)

# The server of the network zones.
troupe_helper(troupe-dns zones/main_troupe_dns.cpp zones/helper/*.cpp USES troupe_addresses PkgConfig::ldns)
