# How much slower than a plain build the programs are: tests are given more time and less to do, see trials.h and integration/remora.py.
set(SLOW 1)
if(REMORA_SANITIZE MATCHES "address")
  set(SLOW 5)
  set(SUPPRESSIONS "LSAN_OPTIONS=suppressions=${CMAKE_CURRENT_SOURCE_DIR}/lsan.supp:print_suppressions=0")
elseif(CMAKE_CROSSCOMPILING)
  set(SLOW 10) # in an emulator
elseif(REMORA_SANITIZE MATCHES "thread")
  set(SLOW 6)
  set(SUPPRESSIONS "TSAN_OPTIONS=suppressions=${CMAKE_CURRENT_SOURCE_DIR}/tsan.supp") # what it cannot see through
endif()
# The timeouts only end tests that hang. They must be far above the time that a test takes on a busy machine.
math(EXPR TIMEOUT_unit "900 * ${SLOW}")
math(EXPR TIMEOUT_sim "1800 * ${SLOW}")
set(TIMEOUT_feature 900)
set(TIMEOUT_integration 1800)
set(TIMEOUT_fuzz 1500)

include(labels.cmake)

# What the README's test command, the thread sanitizer and the cross build need. Tests add their own programs.
add_custom_target(quick)
add_dependencies(quick remora remora-sim)
if(TARGET remora-csi)
  add_dependencies(quick remora-csi)
endif()
add_custom_target(threaded)
add_dependencies(threaded remora hostile)
add_custom_target(arm64)
add_dependencies(arm64 remora remora-sim)

# tests/unit/LIBRARY/LAYER/test_NAME.c is one cmocka program each; those in unit/node may use the node library, and unit/support is shared.
file(GLOB_RECURSE UNIT_TESTS CONFIGURE_DEPENDS unit/test_*.c)
if(NOT FUSE_FOUND)
  list(FILTER UNIT_TESTS EXCLUDE REGEX "/test_node_mount_(cache|draft|lock_owner|state)\\.c$")
endif()
file(GLOB UNIT_SUPPORT CONFIGURE_DEPENDS unit/support/*.c)
add_library(unit_support OBJECT ${UNIT_SUPPORT})
target_include_directories(unit_support PRIVATE ../replica/src ../gossip/src)
target_link_libraries(unit_support PRIVATE gossip PkgConfig::CMOCKA)
# Tests of the cores are schedules for remora-sim-mutants as well (sim/src/mutant/schedule.h), which holds all of them: so each main has a
# name of its own, and the linker makes it the main of its own program.
set(SCHEDULES)
function(add_core_test name source labels)
  add_library(${name}_object OBJECT ${source})
  target_compile_definitions(${name}_object PRIVATE main=${name}_main)
  target_compile_options(${name}_object PRIVATE -Wno-missing-prototypes)
  target_include_directories(${name}_object PRIVATE . unit/support sim ../replica/src ../gossip/src ../sim/src)
  target_link_libraries(${name}_object PRIVATE sim replica_leveldb replica_files PkgConfig::CMOCKA)
  add_executable(${name} $<TARGET_OBJECTS:${name}_object>)
  target_link_options(${name} PRIVATE LINKER:--defsym=main=${name}_main)
  set_target_properties(${name} PROPERTIES LINKER_LANGUAGE C)
  if(NOT "no-mutants" IN_LIST labels)
    set(SCHEDULES ${SCHEDULES} ${name} PARENT_SCOPE)
  endif()
endfunction()

foreach(source ${UNIT_TESTS})
  get_filename_component(name ${source} NAME_WE)
  read_labels(${source} labels)
  if(source MATCHES "/tests/unit/node/")
    add_executable(${name} ${source} $<TARGET_OBJECTS:unit_support>)
    target_include_directories(${name} PRIVATE . unit/support ../replica/src ../gossip/src)
    target_link_libraries(${name} PRIVATE remora_cli remora_node remora_client PkgConfig::CMOCKA)
  else()
    add_core_test(${name} ${source} "${labels}")
    target_link_libraries(${name} PRIVATE $<TARGET_OBJECTS:unit_support> gossip replica_leveldb replica_files PkgConfig::CMOCKA)
  endif()
  add_labelled_test(unit.${name} unit LABELS ${labels} PROGRAM ${name} COMMAND ${name})
endforeach()

target_link_options(test_contents_backlog PRIVATE LINKER:--wrap=replica_file_read_all)
target_link_options(test_contents_draft_small PRIVATE LINKER:--wrap=sync_file_range LINKER:--wrap=renameat)
target_link_options(test_contents_writeback PRIVATE LINKER:--wrap=replica_file_read_all LINKER:--wrap=fsync
                    LINKER:--wrap=sync_file_range)
target_link_options(test_growth PRIVATE LINKER:--wrap=replica_kv_get LINKER:--wrap=replica_kv_cursor_seek LINKER:--wrap=replica_kv_cursor_next
                    LINKER:--wrap=leveldb_open LINKER:--wrap=clock_gettime)
target_link_options(test_kv_gaps PRIVATE LINKER:--wrap=clock_gettime)
target_link_options(test_node_store_fails PRIVATE LINKER:--wrap=replica_kv_write LINKER:--wrap=gossip_peer_step)
target_link_options(test_contents_write PRIVATE LINKER:--wrap=process_vm_readv)
target_link_options(test_node_file_ahead PRIVATE LINKER:--wrap=node_request LINKER:--wrap=node_now_ms)
target_link_options(test_node_runs PRIVATE LINKER:--wrap=node_step LINKER:--wrap=node_wire_endpoint LINKER:--wrap=node_derived_fetch)
target_link_options(test_node_bench_answer PRIVATE LINKER:--wrap=node_now_ms LINKER:--wrap=node_get_config LINKER:--wrap=node_wire_tell)
set(DOCTOR_WRAPS node_now_ms node_get_loop node_get_peer node_get_transport node_join_bulk_port
                 gossip_peer_member gossip_member_find node_wire_post node_wire_tell)
list(TRANSFORM DOCTOR_WRAPS PREPEND LINKER:--wrap=)
target_link_options(test_node_doctor_service PRIVATE ${DOCTOR_WRAPS})
set(REVOKER_WRAPS node_get_keyring node_get_transport node_transport_drop_revoked store_record_write gossip_member_changes gossip_member_pick)
list(TRANSFORM REVOKER_WRAPS PREPEND LINKER:--wrap=)
target_link_options(test_node_revoker PRIVATE ${REVOKER_WRAPS})
target_link_options(test_node_ports PRIVATE LINKER:--wrap=node_port_borrow)
target_link_options(test_node_request PRIVATE LINKER:--wrap=malloc)
target_link_options(test_node_transport_heartbeat PRIVATE LINKER:--wrap=node_now_ms)
target_link_options(test_node_transport_names PRIVATE LINKER:--wrap=getaddrinfo LINKER:--wrap=freeaddrinfo)
target_link_options(test_node_transport_hostile PRIVATE LINKER:--wrap=node_wall_ms)
if(FUSE_FOUND)
  target_compile_definitions(test_node_mount_state PRIVATE PREVIOUS_JOURNAL="${CMAKE_CURRENT_SOURCE_DIR}/unit/support/mount-journal-0.7.bin")
  target_link_options(test_node_mount_draft PRIVATE LINKER:--wrap=node_file_begin)
endif()

# tests/sim/test_NAME.c are tests over a simulated world: real gossip and replica, virtual clock, network and disk.
file(GLOB SIM_TESTS CONFIGURE_DEPENDS sim/test_*.c)
file(GLOB SIM_SUPPORT CONFIGURE_DEPENDS sim/*_support.c)
add_library(sim_support OBJECT ${SIM_SUPPORT})
target_include_directories(sim_support PRIVATE ../gossip/src ../sim/src)
target_link_libraries(sim_support PRIVATE sim PkgConfig::CMOCKA)
foreach(source ${SIM_TESTS})
  get_filename_component(name ${source} NAME_WE)
  read_labels(${source} labels)
  add_core_test(${name} ${source} "${labels}")
  target_link_libraries(${name} PRIVATE $<TARGET_OBJECTS:sim_support> sim PkgConfig::CMOCKA)
  add_labelled_test(sim.${name} sim LABELS ${labels} PROGRAM ${name} COMMAND ${name})
endforeach()
target_link_options(test_world_replace PRIVATE LINKER:--wrap=replica_kv_get LINKER:--wrap=replica_kv_cursor_open)
target_compile_definitions(test_saved_plans_object PRIVATE PLANS="${CMAKE_CURRENT_SOURCE_DIR}/sim/plans")
target_compile_definitions(test_world_loaders_object PRIVATE TRACES="${CMAKE_CURRENT_SOURCE_DIR}/bench/loaders")

# Optimising a test's own code takes longer than running it.
if(REMORA_FUZZ)
  set_source_files_properties(${UNIT_TESTS} ${SIM_TESTS} PROPERTIES COMPILE_OPTIONS "-O0;-fno-sanitize=fuzzer-no-link")
elseif(CMAKE_C_COMPILER_ID STREQUAL "GNU") # At this level, GCC gives both warnings for correct code.
  set_source_files_properties(${UNIT_TESTS} ${SIM_TESTS} PROPERTIES COMPILE_OPTIONS "-Og;-Wno-format-truncation;-Wno-maybe-uninitialized")
endif()

# remora-sim with the switches of replica/mutant.h, and with those tests to catch what they remove. Never installed. Only in plain builds: what a
# sanitizer adds is for the code as it is.
if(SCHEDULES AND SLOW EQUAL 1)
  set(declarations)
  set(rows)
  set(objects)
  foreach(name ${SCHEDULES})
    string(APPEND declarations "int ${name}_main(void);\n")
    string(APPEND rows "    {\"${name}\", ${name}_main},\n")
    list(APPEND objects $<TARGET_OBJECTS:${name}_object>)
  endforeach()
  file(CONFIGURE OUTPUT schedules.c CONTENT "#include \"mutant/schedule.h\"\n\n${declarations}
const struct schedule_file SCHEDULES[] = {\n${rows}    {0},\n};\n")
  add_executable(remora-sim-mutants ../sim/src/program/main.c ${CMAKE_CURRENT_BINARY_DIR}/schedules.c ${objects}
                 $<TARGET_OBJECTS:unit_support> $<TARGET_OBJECTS:sim_support> $<TARGET_OBJECTS:switched>)
  target_include_directories(remora-sim-mutants PRIVATE ../sim/src)
  target_link_libraries(remora-sim-mutants PRIVATE sim replica_leveldb replica_files PkgConfig::CMOCKA)
  set_target_properties(remora-sim-mutants PROPERTIES RUNTIME_OUTPUT_DIRECTORY $<TARGET_FILE_DIR:remora-sim>)
  add_labelled_test(sim.mutants sim LABELS slow long COMMAND remora-sim mutants)
  # The catchers keep their short sizes in the long run, because each has a limit of CPU time.
  set_tests_properties(sim.mutants PROPERTIES ENVIRONMENT_MODIFICATION REMORA_TEST_LONG=unset:)
  # One that nobody notices is told, too: what this test looks at has nothing to do with it.
  add_labelled_test(sim.mutants.missed sim LABELS slow COMMAND remora-sim mutants --only reload-from-one --test test_hlc/*)
  set_tests_properties(sim.mutants.missed PROPERTIES WILL_FAIL ON)
endif()

# The simulator's commands.
add_labelled_test(sim.replay sim COMMAND remora-sim replay ${CMAKE_CURRENT_SOURCE_DIR}/sim/plans/writers-never-return.plan)
add_labelled_test(sim.table_demers sim COMMAND remora-sim table demers)
add_labelled_test(sim.fanout sim COMMAND remora-sim fanout --nodes 2 --size 4M)
add_labelled_test(sim.writers sim COMMAND remora-sim writers --writers 2 --size 16M)
add_labelled_test(sim.table_swim sim LABELS full long COMMAND remora-sim table swim --trials 20)
add_labelled_test(sim.table_lifeguard sim LABELS full COMMAND remora-sim table lifeguard --trials 1)
add_labelled_test(sim.table_dissemination sim COMMAND remora-sim table dissemination --members 100)
add_labelled_test(sim.seeds sim LABELS slow slice arm64 hours
                  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/sim/seeds.sh ${PROJECT_BINARY_DIR}/seeds ${CMAKE_CROSSCOMPILING_EMULATOR} $<TARGET_FILE:remora-sim>)
add_labelled_test(sim.first_seeds sim COMMAND remora-sim check --seeds 1..20)
add_labelled_test(sim.scoped_seeds sim COMMAND remora-sim check --seeds 1..20 --set scoped=1)
# In so large a cluster, a node's neighbours are no longer all members.
add_labelled_test(sim.fleet_seeds sim LABELS gate COMMAND remora-sim check --seeds 1..20 --nodes 40)

# What tests/bench/*.py run beside the product.
add_executable(bench_socket_pair bench/socket_pair.c)
target_link_libraries(bench_socket_pair PRIVATE PkgConfig::ZMQ)
add_executable(bench_pipeline bench/pipeline.c)
target_link_libraries(bench_pipeline PRIVATE replica Threads::Threads)
if(FUSE_FOUND)
  add_executable(bench_minimal_fuse bench/minimal_fuse.c)
  target_include_directories(bench_minimal_fuse PRIVATE ../node/src)
  target_link_libraries(bench_minimal_fuse PRIVATE Threads::Threads)
  add_executable(bench_write_pipeline bench/write_pipeline.c ../node/src/platform/s3/crc32c.c)
  target_include_directories(bench_write_pipeline PRIVATE ../node/src)
  target_link_libraries(bench_write_pipeline PRIVATE replica PkgConfig::SODIUM Threads::Threads)
  add_executable(bench_read_pipeline bench/read_pipeline.c)
  target_include_directories(bench_read_pipeline PRIVATE ../node/src)
  target_link_libraries(bench_read_pipeline PRIVATE replica Threads::Threads)
endif()
add_executable(bench_crowd bench/crowd.c)
target_include_directories(bench_crowd PRIVATE ../sim/src ../gossip/src ../replica/src)
target_link_libraries(bench_crowd PRIVATE sim)
target_link_options(bench_crowd PRIVATE LINKER:--wrap=replica_kv_write LINKER:--wrap=disk_memory_data_write)
add_executable(bench_committers bench/committers.c)
target_link_libraries(bench_committers PRIVATE remora_client Threads::Threads)
add_executable(bench_wide_client bench/wide_client.c)
target_link_libraries(bench_wide_client PRIVATE remora_client)

# A sanitizer brings symbols of its own into the archives.
if(NOT REMORA_SANITIZE)
  add_test(NAME purity COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/purity.sh ${PROJECT_SOURCE_DIR} $<TARGET_FILE:replica> $<TARGET_FILE:gossip>)
  add_test(NAME build_types COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/build_types.sh ${PROJECT_SOURCE_DIR})
  set_tests_properties(build_types PROPERTIES LABELS full)
endif()

# tests/fuzz/fuzz_NAME.c is a libFuzzer target each.
if(REMORA_FUZZ)
  file(GLOB FUZZ_TARGETS CONFIGURE_DEPENDS fuzz/fuzz_*.c)
  add_custom_target(fuzzers)
  if(NOT FUSE_FOUND)
    list(FILTER FUZZ_TARGETS EXCLUDE REGEX "/fuzz_mount_state\\.c$")
  endif()
  if(NOT TARGET remora_csi)
    list(FILTER FUZZ_TARGETS EXCLUDE REGEX "/fuzz_csi\\.c$")
  endif()
  foreach(source ${FUZZ_TARGETS})
    get_filename_component(name ${source} NAME_WE)
    add_executable(${name} ${source})
    target_include_directories(${name} PRIVATE unit/support ../replica/src ../gossip/src ../node/src ../sim/src)
    target_compile_options(${name} PRIVATE -Wno-missing-prototypes) # the entry point is libFuzzer's to declare
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    target_link_libraries(${name} PRIVATE remora_node remora_client sim gossip)
    add_dependencies(fuzzers ${name})
    add_labelled_test(fuzz.${name} fuzz COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/run.sh $<TARGET_FILE:${name}>)
  endforeach()
  target_link_libraries(fuzz_cli_value PRIVATE remora_cli)
  target_link_libraries(fuzz_mount_options PRIVATE remora_cli)
  if(TARGET fuzz_csi)
    target_link_libraries(fuzz_csi PRIVATE remora_csi)
  endif()
  target_link_options(fuzz_notifier PRIVATE LINKER:--wrap=geteuid)
  target_link_options(fuzz_revoker PRIVATE ${REVOKER_WRAPS})
endif()

# A node of a later protocol, for test_versions.py.
add_executable(remora-next ../node/src/main_node.c integration/next.c)
target_compile_options(remora-next PRIVATE -Wno-missing-prototypes)
target_link_options(remora-next PRIVATE LINKER:--wrap=node_transport_start LINKER:--wrap=node_transport_send
                                        LINKER:--wrap=gossip_peer_new)
target_link_libraries(remora-next PRIVATE remora_node remora_client)

# A node with something wrong about its bulk channel or its disk.
add_executable(remora-faulty ../node/src/main_node.c integration/faulty.c)
target_compile_options(remora-faulty PRIVATE -Wno-missing-prototypes)
target_link_options(remora-faulty PRIVATE LINKER:--wrap=node_transport_listen LINKER:--wrap=node_bulk_new
                                        LINKER:--wrap=node_bulk_record_write_piece LINKER:--wrap=draft_hashes_note_change
                                        LINKER:--wrap=node_file_write LINKER:--wrap=node_bulk_receive_called
                                        LINKER:--wrap=node_store_sample LINKER:--wrap=replica_writes_is_due
                                        LINKER:--wrap=api_tree_commit LINKER:--wrap=gossip_purge_poll_barrier
                                        LINKER:--wrap=node_routes_find)
target_link_libraries(remora-faulty PRIVATE remora_node remora_client)

# A node that dies in the middle of a request, or whose kernel is older than 6.9, for test_mount_resume.py.
if(FUSE_FOUND)
  add_executable(remora-crashing ../node/src/main_node.c integration/crashing.c)
  target_compile_options(remora-crashing PRIVATE -Wno-missing-prototypes)
  target_link_options(remora-crashing PRIVATE LINKER:--wrap=mount_intent_declare LINKER:--wrap=mount_intent_resolve
                      LINKER:--wrap=mount_intent_apply LINKER:--wrap=mount_requests_begin LINKER:--wrap=mount_requests_set_commit
                      LINKER:--wrap=mount_handles_open LINKER:--wrap=mount_handles_close LINKER:--wrap=mount_requests_can_resend
                      LINKER:--wrap=mountd_kernel_resend LINKER:--wrap=mount_session_begin LINKER:--wrap=mount_shared_pages_begin_drop
                      LINKER:--wrap=mount_draft_change)
  target_link_libraries(remora-crashing PRIVATE remora_node remora_client)
endif()

# tests/integration/test_NAME.py drives real nodes as processes, and tests/browser/test_NAME.py their dashboard, in chromium if there is one.
add_executable(peers integration/peers.c)
target_link_libraries(peers PRIVATE remora_node)
add_executable(s3_driver integration/s3_driver.c) # for buckets.py
target_link_libraries(s3_driver PRIVATE remora_node)
add_executable(orders_driver integration/orders_driver.c) # for test_bucket_orders.py
target_link_libraries(orders_driver PRIVATE remora_node)
add_executable(stat_race integration/stat_race.c) # for test_mount_identity.py
target_link_libraries(stat_race PRIVATE Threads::Threads)
add_library(clock_jump MODULE integration/clock_jump.c) # for test_twin_several.py, which also preloads it into programs without sanitizers
target_compile_options(clock_jump PRIVATE -fno-sanitize=all)
target_link_options(clock_jump PRIVATE -fno-sanitize=all)
target_link_libraries(clock_jump PRIVATE ${CMAKE_DL_LIBS})
file(GLOB HOSTILE CONFIGURE_DEPENDS integration/hostile/*.c) # a member that test_hostile.py sets loose on them
add_executable(hostile ${HOSTILE})
target_include_directories(hostile PRIVATE ../replica/src ../gossip/src)
target_link_libraries(hostile PRIVATE remora_node)
set(PYTHON /usr/bin/python3 CACHE FILEPATH "The Python that has the system's msgpack module")
set(PYTEST ${PYTHON} -m pytest -q -rfEs -p no:cacheprovider)
set(PROGRAMS REMORA=$<TARGET_FILE:remora> REMORA_FUSE=$<BOOL:${FUSE_FOUND}>)
set(TEST_PROGRAMS REMORA_PEERS=${CMAKE_CURRENT_BINARY_DIR}/peers REMORA_NEXT=${CMAKE_CURRENT_BINARY_DIR}/remora-next
                  REMORA_FAULTY=${CMAKE_CURRENT_BINARY_DIR}/remora-faulty HOSTILE=${CMAKE_CURRENT_BINARY_DIR}/hostile
                  REMORA_CLOCK_JUMP=${CMAKE_CURRENT_BINARY_DIR}/libclock_jump.so)
foreach(folder integration browser)
  file(GLOB sources CONFIGURE_DEPENDS ${folder}/test_*.py)
  foreach(source ${sources})
    get_filename_component(name ${source} NAME_WE)
    read_labels(${source} labels)
    add_labelled_test(${folder}.${name} integration LABELS ${labels} ENVIRONMENT ${PROGRAMS} ${TEST_PROGRAMS} COMMAND ${PYTHON} ${source} -v)
  endforeach()
endforeach()

# The Python package.
add_labelled_test(integration.python integration LABELS differential timed long ENVIRONMENT ${PROGRAMS}
                  COMMAND ${PYTEST} ${CMAKE_CURRENT_SOURCE_DIR}/python)

# The cases of features.txt
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS features.txt)
file(STRINGS features.txt FEATURES REGEX "^[a-z]")
foreach(row ${FEATURES})
  separate_arguments(row UNIX_COMMAND "${row}")
  list(POP_FRONT row name file case)
  set(command ${PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/${file} -v ${case})
  if(file MATCHES "^python/")
    set(command ${PYTEST} ${CMAKE_CURRENT_SOURCE_DIR}/${file}::${case})
  endif()
  add_labelled_test(feature.${name} feature ENVIRONMENT ${PROGRAMS} COMMAND ${command})
endforeach()

# The target `short` is what CI needs: it omits the benchmarks' programs, and those of the longer runs.
get_property(SHORT_TARGETS DIRECTORY PROPERTY BUILDSYSTEM_TARGETS)
get_property(LONG_RUN_PROGRAMS GLOBAL PROPERTY LONG_RUN_PROGRAMS)
list(FILTER SHORT_TARGETS EXCLUDE REGEX "^bench_|_object$|^threaded$|^arm64$")
list(REMOVE_ITEM SHORT_TARGETS ${LONG_RUN_PROGRAMS})
add_custom_target(short)
add_dependencies(short ${SHORT_TARGETS})
