# What helper programs share with each other and with the daemon.
file(GLOB shared RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS helper/*.cpp instance/fence/*.cpp instance/lxc/syscalls/*.cpp)
list(FILTER shared EXCLUDE REGEX /main_)
list(APPEND shared host/replace_file.cpp
  image/backup_layout.cpp image/image_format.cpp image/qcow2_header.cpp image/unpack_rules.cpp image/helper/report.cpp
  instance/beneath.cpp instance/frame.cpp instance/id_maps.cpp instance/helper/user_namespace.cpp
  instance/lxc/cgroup_counters.cpp instance/lxc/cgroup_tree.cpp instance/lxc/leftovers.cpp instance/lxc/lxcfs_mounts.cpp instance/lxc/proc_facts.cpp
  instance/qemu/vfio_nodes.cpp storage/root_disk.cpp storage/ceph/krbd_request.cpp storage/ids/id_translation.cpp
  transfer/stream/send_stream.cpp)
add_library(troupe_helper_base STATIC ${shared})
troupe_unite(troupe_helper_base "${shared}")
troupe_prelude(troupe_helper_base base)
target_compile_options(troupe_helper_base PRIVATE -ffunction-sections -fdata-sections)
target_link_libraries(troupe_helper_base PUBLIC troupe_base cap::cap)

# The config drive's format is one object of the static libarchive; the shared one would drag its many libraries in.
find_library(archive_static libarchive.a REQUIRED)
troupe_library(backends EXCEPT ${shared} USES troupe_helper_base CapnProto::capnp-rpc PkgConfig::yaml
  btrfsutil::btrfsutil xxhash::xxhash Threads::Threads ${archive_static} z)
troupe_compile_fast(troupe_backends)
troupe_prelude(troupe_backends base <messages/prelude.hpp>)
troupe_replaceable(backup/restic.cpp cloud/ceph_admin.cpp cloud/components.cpp cloud/host_disks.cpp
  storage/dir/overlay_probe.cpp storage/run_program.cpp storage/storage_drivers_here.cpp)
# Only QEMU of the host's own architecture can use KVM.
target_compile_definitions(troupe_backends PRIVATE TROUPE_HOST_ARCHITECTURE="${CMAKE_SYSTEM_PROCESSOR}")

add_subdirectory(instance/agent)

# The only program that links liblxc: small and single-threaded, because liblxc forks.
troupe_helper(troupe-lxc instance/lxc/main_troupe_lxc.cpp instance/lxc/helper/*.cpp instance/helper/open_confined.cpp
  USES troupe_file_service PkgConfig::lxc seccomp)
target_link_options(troupe-lxc PRIVATE -Wl,-z,now) # symbols are found once, not by each fork anew

# Confines and starts QEMU.
troupe_helper(troupe-qemu instance/qemu/main_troupe_qemu.cpp instance/qemu/helper/*.cpp)

# Does system calls for containers, a process for each: no library, no thread.
troupe_helper(troupe-syscalls instance/lxc/syscalls/main_troupe_syscalls.cpp)

# Ends instances on shared storage when the member's lease is over, whatever has become of the daemon.
troupe_helper(troupe-fence instance/fence/main_troupe_fence.cpp)

# Confined processes that unpack untrusted archives, pack what guests wrote and convert disks (by qemu-img). Static archive libraries: only tar and its
# compressors come along, and start-up does not load what the shared libarchive drags in (XML, ICU).
find_library(squashfs_static libsquashfs.a REQUIRED)
file(GLOB archive_helper RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS image/helper/*.cpp)
list(REMOVE_ITEM archive_helper ${shared})
add_library(archive_helper STATIC ${archive_helper})
troupe_unite(archive_helper "${archive_helper}")
troupe_always_optimize(archive_helper)
target_compile_options(archive_helper PRIVATE -ffunction-sections -fdata-sections)
target_link_libraries(archive_helper PUBLIC troupe_helper_base ${archive_static} ${squashfs_static} PkgConfig::deflate PkgConfig::isal lzma zstd bz2 z lz4)
foreach(helper unpack pack convert)
  troupe_helper(troupe-${helper} image/main_troupe_${helper}.cpp USES archive_helper)
endforeach()

# Starts skopeo without permissions.
troupe_helper(troupe-skopeo image/oci/main_troupe_skopeo.cpp)

# Reads streams of btrfs send, confined to the new volume.
troupe_helper(troupe-receive transfer/main_troupe_receive.cpp transfer/stream/helper/*.cpp USES archive_helper)

# Runs rsync confined to one volume.
troupe_helper(troupe-rsync transfer/main_troupe_rsync.cpp transfer/helper/*.cpp)

# Shows volumes to restic, and disks as pieces.
troupe_helper(troupe-restic backup/main_troupe_restic.cpp backup/helper/*.cpp USES archive_helper PkgConfig::fuse PkgConfig::ext2)

# Makes the daemon's calls of libzfs_core, which it loads at run time.
troupe_helper(troupe-zfs storage/zfs/main_troupe_zfs.cpp USES ${CMAKE_DL_LIBS})

# Makes the daemon's calls of librados and librbd, which it loads at run time.
troupe_helper(troupe-ceph storage/ceph/main_troupe_ceph.cpp storage/ceph/helper/*.cpp USES ${CMAKE_DL_LIBS})

# Sinks that need large libraries; see sink/module/entry.hpp.
file(GLOB sink_module CONFIGURE_DEPENDS sink/module/*.cpp)
add_library(troupe-sinks MODULE ${sink_module} sink/sink_keys.cpp ../runtime/base/encoding.cpp)
troupe_unite(troupe-sinks "${sink_module}")
target_link_libraries(troupe-sinks PRIVATE troupe_messages PkgConfig::curl nats::nats OpenSSL::Crypto)
# Calls to web servers; see web/web_transfer.hpp.
add_library(troupe-web MODULE web/module/web_transfer.cpp web/public_address.cpp web/web_url.cpp)
target_link_libraries(troupe-web PRIVATE troupe_messages PkgConfig::curl)
set_target_properties(troupe-sinks troupe-web PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}
  CXX_VISIBILITY_PRESET hidden)

# The first process of an application container. Static, because an image need not have a C library.
file(GLOB launcher CONFIGURE_DEPENDS instance/application/guest/*.cpp)
add_executable(troupe-launch ${launcher} helper/worker_threads.cpp instance/frame.cpp storage/btrfs/btrfs_quota.cpp
  storage/btrfs/btrfs_subvolumes.cpp storage/file_copy.cpp storage/tree_copy.cpp storage/tree_remove.cpp
  instance/application/dhcp_message.cpp ../runtime/base/encoding.cpp ../runtime/base/uuid.cpp)
troupe_unite(troupe-launch "${launcher}")
troupe_without_sanitizer(troupe-launch)
add_dependencies(troupe-launch troupe_messages)
find_library(btrfsutil_static libbtrfsutil.a REQUIRED)
target_link_libraries(troupe-launch PRIVATE troupe_flags $<TARGET_FILE:troupe_messages> ${capnp_static} ${kj_static} ${btrfsutil_static})
target_compile_options(troupe-launch PRIVATE -ffunction-sections)
target_link_options(troupe-launch PRIVATE -s)
troupe_link_statically(troupe-launch)
