# replica is pure: the back ends that touch a disk are libraries of their own.
file(GLOB_RECURSE REPLICA_SOURCES CONFIGURE_DEPENDS src/*.c)
file(GLOB REPLICA_LEVELDB_SOURCES CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/src/io/kv/*leveldb*.c)
file(GLOB REPLICA_FILES_SOURCES CONFIGURE_DEPENDS src/data/store/*.c src/data/stream/*.c src/data/draft/*.c src/data/local/*.c src/data/migrate/*.c src/io/disk/disk_posix*.c
     src/view/draft_settle.c src/view/recovery.c)
list(REMOVE_ITEM REPLICA_SOURCES ${REPLICA_LEVELDB_SOURCES} ${REPLICA_FILES_SOURCES})

add_library(replica STATIC ${REPLICA_SOURCES})
target_include_directories(replica PUBLIC include PRIVATE src)
target_include_directories(replica SYSTEM PRIVATE ${MSGPACK_INCLUDE_DIR})
target_link_libraries(replica PUBLIC PkgConfig::CRYPTO PkgConfig::ZSTD ${MSGPACK_LIBRARY})
if(REMORA_COVERAGE)
  target_compile_options(replica PRIVATE ${COVERAGE_OPTIONS})
endif()

add_library(replica_leveldb STATIC ${REPLICA_LEVELDB_SOURCES})
target_include_directories(replica_leveldb PRIVATE src)
target_include_directories(replica_leveldb SYSTEM PRIVATE ${LEVELDB_INCLUDE_DIR})
target_link_libraries(replica_leveldb PUBLIC replica ${LEVELDB_LIBRARY} Threads::Threads)

add_library(replica_files STATIC ${REPLICA_FILES_SOURCES})
target_include_directories(replica_files PRIVATE src)
target_link_libraries(replica_files PUBLIC replica PkgConfig::XXHASH Threads::Threads)
# Only some builds of xxHash for x86 can choose their instructions when they run.
include(CheckSymbolExists)
include(CMakePushCheckState)
cmake_push_check_state()
set(CMAKE_REQUIRED_LIBRARIES PkgConfig::XXHASH)
check_symbol_exists(XXH3_64bits_withSeed_dispatch xxh_x86dispatch.h REPLICA_XXHASH_DISPATCH)
cmake_pop_check_state()
if(REPLICA_XXHASH_DISPATCH)
  target_compile_definitions(replica_files PRIVATE REPLICA_XXHASH_DISPATCH)
endif()
