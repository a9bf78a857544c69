troupe_library(backends USES troupe_base CapnProto::capnp-rpc PkgConfig::yaml
  btrfsutil::btrfsutil cap::cap xxhash::xxhash Threads::Threads)
troupe_compile_fast(troupe_backends)
troupe_prelude(troupe_backends messages/prelude.hpp)
set_source_files_properties(storage/storage_drivers_here.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON) # tests link their own

# The only program that links liblxc: small and single-threaded, because liblxc forks. The daemon knows the version only.
set_source_files_properties(instance/lxc/lxc_driver.cpp PROPERTIES
  COMPILE_DEFINITIONS "TROUPE_LIBLXC_VERSION=\"${lxc_VERSION}\"")
add_executable(troupe-lxc instance/lxc/main_troupe_lxc.cpp instance/lxc/proc_facts.cpp
  instance/lxc/cgroup_tree.cpp instance/lxc/lxcfs_mounts.cpp instance/id_maps.cpp instance/beneath.cpp instance/frame.cpp)
file(GLOB lxc_helper CONFIGURE_DEPENDS instance/lxc/helper/*.cpp instance/helper/*.cpp)
target_sources(troupe-lxc PRIVATE ${lxc_helper})
target_link_libraries(troupe-lxc PRIVATE troupe_messages PkgConfig::lxc cap::cap seccomp)
troupe_prelude(troupe-lxc messages/message.hpp)
target_link_options(troupe-lxc PRIVATE -Wl,-z,now) # symbols are found once, not by each fork anew

add_subdirectory(instance/agent)

# The config drive's format is one object of the static libarchive; the shared one would drag its many libraries in.
find_library(archive_static libarchive.a REQUIRED)
target_link_libraries(troupe_backends PUBLIC ${archive_static} z)

# Confines and starts QEMU; only QEMU of the host's own architecture is asked for its version, and can use KVM.
set_source_files_properties(instance/qemu/qemu_host.cpp PROPERTIES
  COMPILE_DEFINITIONS "TROUPE_HOST_ARCHITECTURE=\"${CMAKE_SYSTEM_PROCESSOR}\"")
file(GLOB qemu_helper CONFIGURE_DEPENDS instance/qemu/helper/*.cpp)
add_executable(troupe-qemu instance/qemu/main_troupe_qemu.cpp instance/qemu/vfio_nodes.cpp instance/lxc/proc_facts.cpp image/helper/report.cpp
  instance/helper/user_namespace.cpp helper/confinement.cpp
  ${CMAKE_SOURCE_DIR}/messages/error.cpp ${qemu_helper})
add_dependencies(troupe-qemu troupe_messages) # schemas that headers include
target_link_libraries(troupe-qemu PRIVATE troupe_flags)

# Does system calls for containers, a process for each: no library, no thread.
file(GLOB syscalls_helper CONFIGURE_DEPENDS instance/lxc/syscalls/*.cpp)
add_executable(troupe-syscalls ${syscalls_helper})
target_link_libraries(troupe-syscalls PRIVATE troupe_flags cap::cap)
target_include_directories(troupe-syscalls PRIVATE ${CMAKE_SOURCE_DIR})

# Ends instances on shared storage when the member's lease is over, whatever has become of the daemon.
add_executable(troupe-fence instance/fence/main_troupe_fence.cpp instance/fence/fence.cpp instance/fence/pool_mounts.cpp
  instance/fence/watchdog.cpp instance/fence/watchdog_keeper.cpp instance/lxc/leftovers.cpp instance/lxc/lxcfs_mounts.cpp
  instance/lxc/cgroup_tree.cpp instance/lxc/proc_facts.cpp host/replace_file.cpp ${CMAKE_SOURCE_DIR}/messages/error.cpp)
target_link_libraries(troupe-fence PRIVATE troupe_flags)

# Confined processes that unpack untrusted archives, pack what guests wrote and convert disks (by qemu-img). Static archive libraries: only tar and its
# compressors come along, and start-up does not load what the shared libarchive drags in (XML, ICU).
find_library(archive_static libarchive.a REQUIRED)
find_library(squashfs_static libsquashfs.a REQUIRED)
file(GLOB archive_helper CONFIGURE_DEPENDS image/helper/*.cpp)
add_library(archive_helper STATIC ${archive_helper} image/backup_layout.cpp image/unpack_rules.cpp image/image_format.cpp image/qcow2_header.cpp
  storage/root_disk.cpp storage/ids/id_translation.cpp helper/confinement.cpp
  ${CMAKE_SOURCE_DIR}/messages/error.cpp)
target_link_libraries(archive_helper PUBLIC troupe_flags ${archive_static} ${squashfs_static} lzma zstd bz2 z lz4)
foreach(helper unpack pack convert)
  add_executable(troupe-${helper} image/main_troupe_${helper}.cpp)
  target_link_libraries(troupe-${helper} PRIVATE archive_helper)
  target_link_options(troupe-${helper} PRIVATE -Wl,--gc-sections) # what of the library nobody calls wants more libraries
endforeach()

# Reads streams of btrfs send, confined to the new volume.
file(GLOB stream_helper CONFIGURE_DEPENDS transfer/stream/helper/*.cpp)
add_executable(troupe-receive transfer/main_troupe_receive.cpp transfer/stream/send_stream.cpp ${stream_helper}
  ${CMAKE_SOURCE_DIR}/runtime/base/encoding.cpp)
target_link_libraries(troupe-receive PRIVATE archive_helper)
target_link_options(troupe-receive PRIVATE -Wl,--gc-sections)

# Sinks that need large libraries; see sink/module/entry.hpp.
file(GLOB sink_module CONFIGURE_DEPENDS sink/module/*.cpp)
add_library(troupe-sinks MODULE ${sink_module} sink/sink_keys.cpp)
set_target_properties(troupe-sinks PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}
  CXX_VISIBILITY_PRESET hidden)
target_link_libraries(troupe-sinks PRIVATE troupe_messages PkgConfig::curl nats::nats)
# Calls to web servers; see web/web_transfer.hpp.
add_library(troupe-web MODULE web/module/web_transfer.cpp web/public_address.cpp web/web_url.cpp)
set_target_properties(troupe-web PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}
  CXX_VISIBILITY_PRESET hidden)
target_link_libraries(troupe-web PRIVATE troupe_messages PkgConfig::curl)
set_target_properties(troupe_messages PROPERTIES POSITION_INDEPENDENT_CODE ON) # it becomes part of the module

# Runs rsync confined to one volume.
file(GLOB transfer_helper CONFIGURE_DEPENDS transfer/helper/*.cpp)
add_executable(troupe-rsync transfer/main_troupe_rsync.cpp helper/confinement.cpp ${CMAKE_SOURCE_DIR}/messages/error.cpp
  ${transfer_helper})
target_link_libraries(troupe-rsync PRIVATE troupe_flags)

# Shows volumes to restic, and disks as pieces.
add_executable(troupe-restic backup/main_troupe_restic.cpp backup/helper/piece_server.cpp)
target_link_libraries(troupe-restic PRIVATE archive_helper PkgConfig::fuse)
target_link_options(troupe-restic PRIVATE -Wl,--gc-sections)

# Makes the daemon's calls of libzfs_core, which it loads at run time.
add_executable(troupe-zfs storage/zfs/main_troupe_zfs.cpp instance/frame.cpp)
target_link_libraries(troupe-zfs PRIVATE troupe_messages ${CMAKE_DL_LIBS})

# Makes the daemon's calls of librados and librbd, which it loads at run time.
file(GLOB ceph_helper CONFIGURE_DEPENDS storage/ceph/helper/*.cpp)
add_executable(troupe-ceph storage/ceph/main_troupe_ceph.cpp storage/ceph/krbd_request.cpp instance/frame.cpp ${ceph_helper})
target_link_libraries(troupe-ceph PRIVATE troupe_messages troupe_base ${CMAKE_DL_LIBS})
