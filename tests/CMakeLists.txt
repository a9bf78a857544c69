# Every test runs under support/deadline.py, so that a hang fails one test with a report instead of the whole run.
# Debian's Python has the modules that Debian's packages bring; there may be another one before it.
function(troupe_test name seconds)
  if(TROUPE_SANITIZE)
    math(EXPR seconds "${seconds} * 4")
  endif()
  add_test(NAME ${name} COMMAND /usr/bin/python3 ${CMAKE_SOURCE_DIR}/tests/support/deadline.py ${seconds} ${ARGN})
  math(EXPR with_report "${seconds} + 120")
  set_tests_properties(${name} PROPERTIES TIMEOUT ${with_report})
endfunction()

# tests/FOLDER/**/*_test.cpp become one program test_FOLDER against the library of that folder.
add_library(test_main STATIC support/test_main.cpp)
target_link_libraries(test_main PUBLIC troupe_flags $<IF:$<TARGET_EXISTS:Catch2::Catch2WithMain>,Catch2::Catch2WithMain,Catch2::Catch2>)

foreach(folder messages persist backends net runtime scheduling actors gateway cli)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${folder}/*_test.cpp)
  if(sources)
    add_executable(test_${folder} ${sources})
    troupe_unite(test_${folder} "${sources}")
    target_link_libraries(test_${folder} PRIVATE troupe_${folder} test_main)
    target_compile_options(test_${folder} PRIVATE $<$<CONFIG:Release>:-O0>) # compiled more often than run
    troupe_prelude(test_${folder} tests/support/catch.hpp)
    if(folder MATCHES "actors|gateway")
      troupe_prelude(test_${folder} actors/prelude.hpp)
    elseif(NOT folder MATCHES "scheduling|cli") # which have little of it
      troupe_prelude(test_${folder} messages/prelude.hpp)
    endif()
    troupe_test(${folder} 900 $<TARGET_FILE:test_${folder}>)
  endif()
endforeach()

set_source_files_properties(gateway/openapi_test.cpp gateway/option_pages_test.cpp PROPERTIES COMPILE_DEFINITIONS TROUPE_SOURCE="${CMAKE_SOURCE_DIR}")
target_link_libraries(test_messages PRIVATE CapnProto::capnp-rpc) # calls servers
target_link_libraries(test_net PRIVATE PkgConfig::nftables) # asks the kernel what the product has told it
# Archives are read and written by the programs, and the tests pack some.
add_dependencies(test_backends troupe-zfs troupe-ceph troupe-unpack troupe-pack troupe-convert troupe-receive troupe-lxc troupe-qemu
  troupe-sinks troupe-web troupe-agent)
# Before all: the tests use more of it than the one format in troupe_backends, whose static library lacks the rest.
target_link_options(test_backends PRIVATE -Wl,--no-as-needed ${archive_LINK_LIBRARIES} -Wl,--as-needed)

troupe_test(lint_rules 900 /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/ci/lint_test.py)
troupe_test(lint_wording 900 /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/ci/wording_test.py)
troupe_test(lint_manual 900 /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/ci/manual_test.py)
troupe_test(lint_tidy 900 /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/ci/tidy_test.py)
troupe_test(deadline 900 /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/ci/deadline_test.py)

# A storage driver for tests, whose volumes are mounted while somebody uses them, and a daemon that has it.
add_library(loop_volumes OBJECT loops/fuse_cephfs.cpp loops/fuse_rbd.cpp loops/loop_store.cpp loops/storage_drivers.cpp)
target_link_libraries(loop_volumes PUBLIC troupe_backends)
target_link_libraries(test_backends PRIVATE loop_volumes)
add_executable(trouped_with_loops ${CMAKE_SOURCE_DIR}/gateway/main_trouped.cpp)
target_link_libraries(trouped_with_loops PRIVATE loop_volumes troupe_gateway CLI11::CLI11)

# Whole programs against the real daemon; each script is one test, needs root and cleans up after itself.
file(GLOB scripts CONFIGURE_DEPENDS e2e/*_test.py fault/*_test.py)
list(FILTER scripts EXCLUDE REGEX "saga_kill_test|cloud_disks_test")
function(troupe_script name seconds script)
  troupe_test(e2e_${name} ${seconds} /usr/bin/python3 ${script})
  set_tests_properties(e2e_${name} PROPERTIES ENVIRONMENT "TROUPE_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY};${ARGN}" SKIP_RETURN_CODE 77)
endfunction()
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  if(name MATCHES "^(cloud_upkeep|cloud_faults|takeover_kill|migrate_vm)_test$")
    troupe_script(${name} 5400 ${script})
  else()
    troupe_script(${name} 900 ${script})
  endif()
endforeach()
# In an emulated Debian host. All but the smoke test are left to ./dev test --all.
troupe_script(host_smoke_test 2400 ${CMAKE_CURRENT_SOURCE_DIR}/host/smoke_test.py)
troupe_script(host_kvm_test 5400 ${CMAKE_CURRENT_SOURCE_DIR}/host/kvm_test.py)
troupe_script(host_kernel_features_test 5400 ${CMAKE_CURRENT_SOURCE_DIR}/host/kernel_features_test.py)
troupe_script(host_network_test 5400 ${CMAKE_CURRENT_SOURCE_DIR}/host/network_test.py)
troupe_script(host_ovn_test 5400 ${CMAKE_CURRENT_SOURCE_DIR}/host/ovn_test.py)
troupe_script(host_storage_test 21600 ${CMAKE_CURRENT_SOURCE_DIR}/host/storage_test.py)
troupe_script(host_ceph_test 14400 ${CMAKE_CURRENT_SOURCE_DIR}/host/ceph_test.py)
troupe_script(host_cloud_test 14400 ${CMAKE_CURRENT_SOURCE_DIR}/host/cloud_test.py)
troupe_script(host_nfs_test 5400 ${CMAKE_CURRENT_SOURCE_DIR}/host/nfs_test.py)
troupe_script(host_passthrough_test 7200 ${CMAKE_CURRENT_SOURCE_DIR}/host/passthrough_test.py)
troupe_script(host_arm64_test 5400 ${CMAKE_CURRENT_SOURCE_DIR}/host/arm64_test.py)
troupe_script(host_takeover_test 14400 ${CMAKE_CURRENT_SOURCE_DIR}/host/takeover_test.py)
troupe_script(host_guests_test 5400 ${CMAKE_CURRENT_SOURCE_DIR}/host/guests_test.py)
set_tests_properties(e2e_host_arm64_test e2e_host_guests_test e2e_host_passthrough_test e2e_host_takeover_test PROPERTIES RUN_SERIAL TRUE LABELS long)
set_tests_properties(e2e_host_smoke_test PROPERTIES RUN_SERIAL TRUE)
set_tests_properties(e2e_host_ceph_test e2e_host_cloud_test e2e_host_kvm_test e2e_host_kernel_features_test e2e_host_network_test e2e_host_nfs_test e2e_host_ovn_test e2e_host_storage_test PROPERTIES RUN_SERIAL TRUE LABELS long)
# These cut or freeze Ceph. Meanwhile the sync() of any container on the machine would hang, so they run alone.
set_tests_properties(e2e_ceph_test e2e_ceph_cluster_test e2e_ceph_faults_test e2e_cephfs_test e2e_cephfs_cluster_test PROPERTIES RUN_SERIAL TRUE LABELS long)
set_tests_properties(e2e_cloud_test PROPERTIES RUN_SERIAL TRUE)
# A mount namespace that another test creates would keep the disk of a deleted pool busy.
set_tests_properties(e2e_data_safety_test PROPERTIES RUN_SERIAL TRUE)
troupe_script(cloud_disks_test 1800 "${CMAKE_CURRENT_SOURCE_DIR}/e2e/cloud_disks_test.py;OneServer")
troupe_script(cloud_disks_long_test 5400 "${CMAKE_CURRENT_SOURCE_DIR}/e2e/cloud_disks_test.py;Damage;Members")
set_tests_properties(e2e_cloud_upkeep_test e2e_cloud_disks_long_test e2e_cloud_ui_test e2e_cloud_faults_test PROPERTIES RUN_SERIAL TRUE LABELS long)
set_tests_properties(e2e_ceph_buckets_test e2e_ceph_transfer_test PROPERTIES LABELS long)
troupe_test(acl_rule_sets 3600 $<TARGET_FILE:test_net> "nftables agrees with the ACL evaluator")
set_tests_properties(acl_rule_sets PROPERTIES ENVIRONMENT TROUPE_ROUNDS=10000 LABELS long)
troupe_script(ovn_acl_rule_sets 3600 ${CMAKE_CURRENT_SOURCE_DIR}/e2e/ovn_acl_test.py TROUPE_ROUNDS=200)
troupe_script(ovn_launches 3600 ${CMAKE_CURRENT_SOURCE_DIR}/fault/ovn_faults_test.py TROUPE_ROUNDS=1000)
set_tests_properties(e2e_ovn_acl_rule_sets e2e_ovn_launches PROPERTIES LABELS long)
troupe_script(vm_migration_rounds 3600 ${CMAKE_CURRENT_SOURCE_DIR}/e2e/vm_live_migration_test.py TROUPE_ROUNDS=20)
set_tests_properties(e2e_vm_migration_rounds e2e_vm_architectures_test e2e_vm_windows_test PROPERTIES LABELS long)
set_tests_properties(e2e_backup_jobs_vm_test e2e_backup_kill_test e2e_cluster_jobs_test e2e_lxd_migrate_test PROPERTIES LABELS long)
set_tests_properties(e2e_takeover_kill_test e2e_lxd_cluster_move_test e2e_migrate_vm_test PROPERTIES LABELS long)
set_tests_properties(e2e_ui_daily_test e2e_ui_firefox_test PROPERTIES LABELS long)
# Hundreds of kills, in parts.
foreach(part RANGE 1 4)
  troupe_script(saga_kill_test_${part} 900 ${CMAKE_CURRENT_SOURCE_DIR}/fault/saga_kill_test.py TROUPE_PART=${part}/4)
endforeach()
# CI must end within an hour on two cores. It runs the extended tests only if the compiler cache has saved it the time.
foreach(name host_smoke cloud cloud_init package install debian ansible oidc backup_jobs drivers misbehaving image_tree public_images
    ui ui_machine ui_access machines machine_images machine_migration machine_state micro migration volume_migration migration_streams
    cluster_members cluster_healing cluster_moves cluster_placement cluster_upkeep cluster_shared cluster_releases
    ovn ovn_acl ovn_debian ovn_moves ovn_tenants ovn_ui)
  set_tests_properties(e2e_${name}_test PROPERTIES LABELS extended)
endforeach()
set_tests_properties(e2e_saga_kill_test_1 e2e_saga_kill_test_2 PROPERTIES LABELS extended)
# These take longer still.
set_tests_properties(e2e_saga_kill_test_3 e2e_saga_kill_test_4 e2e_drivers_fault_test e2e_ovn_faults_test e2e_vm_live_migration_test
  e2e_machine_devices_test e2e_vm_hardware_test e2e_warm_test PROPERTIES LABELS long)
# The longest are begun first, in this order, so that at the end nobody waits for one of them. Some of these mostly wait
# (cloud_init, package, backends, snapshots), and stand beside others that need the processor.
set(cost 1000)
foreach(name e2e_host_smoke_test e2e_cloud_disks_test e2e_cloud_init_test e2e_saga_kill_test_1 e2e_ui_test e2e_package_test e2e_machine_devices_test backends e2e_saga_kill_test_2
    e2e_cluster_members_test e2e_cluster_healing_test e2e_cluster_moves_test e2e_cluster_upkeep_test e2e_cluster_shared_test e2e_cluster_backup_test e2e_cluster_client_test e2e_cluster_events_test
    e2e_saga_kill_test_3 e2e_ui_machine_test e2e_ui_access_test e2e_machines_test e2e_machine_migration_test e2e_vm_live_migration_test e2e_vm_hardware_test e2e_snapshots_test e2e_saga_kill_test_4 e2e_ansible_test
    e2e_migration_test e2e_backup_jobs_test e2e_volume_migration_test e2e_machine_images_test e2e_warm_test e2e_volumes_test e2e_machine_state_test e2e_micro_test e2e_oidc_test
    e2e_debian_test e2e_ovn_test e2e_cluster_placement_test e2e_ovn_ui_test e2e_drivers_test e2e_ovn_moves_test e2e_ovn_debian_test e2e_ovn_acl_test
    e2e_migration_streams_test e2e_misbehaving_test gateway e2e_install_test e2e_backups_test persist e2e_trust_test e2e_power_cut_test
    e2e_remote_images_test e2e_lifecycle_test e2e_actor_kill_test e2e_keys_test e2e_bus_tls_test e2e_devices_test e2e_sinks_test
    e2e_bus_test e2e_kill_test e2e_cluster_test e2e_cluster_faults_test actors)
  math(EXPR cost "${cost} - 10")
  set_tests_properties(${name} PROPERTIES COST ${cost})
endforeach()

# Run by ./dev bench; built with the rest, so that they cannot fall behind it.
add_executable(bench_store bench/store_bench.cpp)
target_link_libraries(bench_store PRIVATE troupe_persist)
add_executable(bench_replication bench/replication_bench.cpp)
target_link_libraries(bench_replication PRIVATE troupe_persist)
add_executable(bench_libraft bench/libraft_bench.cpp)
target_link_libraries(bench_libraft PRIVATE troupe_flags raft PkgConfig::uv)
add_executable(bench_events bench/events_bench.cpp)
target_link_libraries(bench_events PRIVATE troupe_gateway)
add_executable(bench_tls bench/tls_bench.cpp)
target_link_libraries(bench_tls PRIVATE troupe_gateway)
add_executable(bench_policy bench/policy_bench.cpp)
target_link_libraries(bench_policy PRIVATE troupe_actors)
add_executable(bench_placement bench/placement_bench.cpp)
target_link_libraries(bench_placement PRIVATE troupe_actors)
foreach(name rebalance roadef scheduler)
  add_executable(bench_${name} bench/${name}_bench.cpp)
  target_link_libraries(bench_${name} PRIVATE troupe_scheduling)
endforeach()
add_executable(bench_http bench/http_bench.cpp)
target_link_libraries(bench_http PRIVATE troupe_gateway)
foreach(program bus_follower bus_probe bus_seats)
  add_executable(${program} e2e/${program}.cpp)
  target_link_libraries(${program} PRIVATE troupe_client)
  target_compile_options(${program} PRIVATE $<$<CONFIG:Release>:-O0>)
endforeach()
add_executable(bus_load e2e/bus_load.cpp)
target_link_libraries(bus_load PRIVATE troupe_client)
add_executable(unix_talk e2e/unix_talk.cpp) # runs inside virtual machines
target_link_libraries(unix_talk PRIVATE troupe_flags)
if(NOT TROUPE_SANITIZE)
  target_link_options(unix_talk PRIVATE -static)
endif()
add_executable(isolation_probe e2e/isolation_probe.cpp) # runs inside containers; without troupe_flags, so without sanitizers
target_link_options(isolation_probe PRIVATE -static)
add_executable(bench_bus bench/bus_bench.cpp)
target_link_libraries(bench_bus PRIVATE troupe_client)

add_subdirectory(fuzz)
