cmake_minimum_required(VERSION 3.25)
project(remora VERSION 0.8.0 LANGUAGES C DESCRIPTION "Peer-to-peer replicated volume cache")

set(CMAKE_C_STANDARD 11)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "Debug, Release, RelWithDebInfo or MinSizeRel" FORCE)
endif()

option(REMORA_WERROR "Treat warnings as errors, as continuous integration and the presets for development do" OFF)
set(REMORA_SANITIZE "" CACHE STRING "Sanitizers, as -fsanitize= takes them")
option(REMORA_COVERAGE "Count which lines of replica and gossip run (clang)" OFF)
option(REMORA_FUZZ "Build the fuzz targets (clang)" OFF)
option(REMORA_FUZZ_COMPARISONS "Let comparisons guide the fuzz targets; this slows every program of the build" OFF)

add_compile_definitions(_GNU_SOURCE REMORA_VERSION="${PROJECT_VERSION}")
add_compile_options(-Wall -Wextra -Wconversion -Wshadow -Wstrict-prototypes -Wmissing-prototypes -fno-strict-aliasing
                    -fstack-protector-strong)
add_compile_options(-UNDEBUG) # assertions stay on: CMake's own release types define NDEBUG
if(CMAKE_C_COMPILER_ID MATCHES "Clang")
  # gcc leaves both out, too: signs under -Wconversion, and fields behind a designated one
  add_compile_options(-Wno-sign-conversion -Wno-missing-field-initializers)
elseif(CMAKE_C_COMPILER_VERSION VERSION_LESS 11)
  # These versions give both for correct code: designated initializers, and __typeof__ of a comma expression.
  add_compile_options(-Wno-missing-field-initializers -Wno-discarded-qualifiers)
endif()
if(REMORA_WERROR)
  add_compile_options(-Werror)
endif()
if(REMORA_SANITIZE)
  add_compile_options(-fsanitize=${REMORA_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all)
  if(CMAKE_C_COMPILER_ID MATCHES "Clang")
    add_compile_options(-fno-sanitize=pointer-overflow) # it reports NULL + 0 too, which does no harm
  endif()
  add_link_options(-fsanitize=${REMORA_SANITIZE})
endif()
if(REMORA_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
  if(NOT REMORA_FUZZ_COMPARISONS)
    add_compile_options(-fno-sanitize-coverage=trace-cmp,stack-depth,indirect-calls)
  endif()
endif()
if(REMORA_COVERAGE)
  # replica and gossip are compiled with these. A program writes its counts only where LLVM_PROFILE_FILE says.
  set(COVERAGE_OPTIONS -fprofile-instr-generate=/dev/null -fcoverage-mapping)
  add_link_options(-fprofile-instr-generate)
endif()
# Under ASan, clang needs over three times as long for -O1 as for -O0. Code that the tests of continuous integration run only
# briefly is therefore not optimized. The long run, which has the coverage and the guided fuzzers, needs the speed.
if(REMORA_SANITIZE MATCHES "address" AND NOT REMORA_COVERAGE AND NOT REMORA_FUZZ_COMPARISONS)
  set(BRIEF_OPTIONS -O0)
endif()
if(CMAKE_BUILD_TYPE MATCHES "Rel") # as Debian hardens what listens to others
  add_compile_options(-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2)
  add_link_options(LINKER:-z,relro,-z,now)
endif()

# require_header_version(NAME MINIMUM HEADER MAJOR MINOR): for libraries whose version pkg-config does not know on every system.
function(require_header_version name minimum header major minor)
  file(READ ${header} text)
  string(REGEX MATCH "${major}[ \t=]+([0-9]+)" _ "${text}")
  set(version ${CMAKE_MATCH_1})
  string(REGEX MATCH "${minor}[ \t=]+([0-9]+)" _ "${text}")
  string(APPEND version .${CMAKE_MATCH_1})
  if(NOT version VERSION_GREATER_EQUAL minimum)
    message(FATAL_ERROR "Remora needs ${name} ${minimum} or later, but ${header} has ${version}. The archive and the wheel bundle their libraries.")
  endif()
endfunction()

# pkg_check_modules() moves -isystem options to the include directories, but CMake 3.25 does not cache that
# step. The second configuration would then have other flags than the first, and compile the node again.
function(find_with_pkg_config prefix)
  pkg_check_modules(${prefix} ${ARGN})
  set(${prefix}_INCLUDE_DIRS "${${prefix}_INCLUDE_DIRS}" CACHE INTERNAL "")
  set(${prefix}_CFLAGS_OTHER "${${prefix}_CFLAGS_OTHER}" CACHE INTERNAL "")
endfunction()

# The minimum versions are those of Debian 11, on which the tests run, except for libfuse and libcurl.
find_package(PkgConfig REQUIRED)
find_with_pkg_config(CRYPTO REQUIRED IMPORTED_TARGET libcrypto>=1.1.1)
find_with_pkg_config(SODIUM REQUIRED IMPORTED_TARGET libsodium>=1.0.18)
find_with_pkg_config(ZMQ REQUIRED IMPORTED_TARGET libzmq>=4.3)
find_with_pkg_config(CZMQ REQUIRED IMPORTED_TARGET libczmq>=4.2)
find_with_pkg_config(MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd>=0.9.72)
find_with_pkg_config(CURL REQUIRED libcurl>=7.68) # only its headers: node/src/platform/http/libcurl.h
find_with_pkg_config(EXPAT REQUIRED IMPORTED_TARGET expat>=2.2)
find_with_pkg_config(JANSSON REQUIRED IMPORTED_TARGET jansson>=2.13)
find_with_pkg_config(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
find_with_pkg_config(ZSTD REQUIRED IMPORTED_TARGET libzstd>=1.4)
find_with_pkg_config(CMOCKA IMPORTED_TARGET cmocka>=1.1.5) # optional: the tests
find_with_pkg_config(FUSE IMPORTED_TARGET fuse3>=3.14) # optional: mounts
find_with_pkg_config(GRPC IMPORTED_TARGET libnghttp2>=1.43 libprotobuf-c>=1.3.3) # optional, with protoc-c: the CSI driver
find_program(PROTOC_C protoc-c)
find_path(LIBC_INCLUDE_DIR features.h REQUIRED)
find_path(XXHASH_INCLUDE_DIR xxhash.h HINTS ${XXHASH_INCLUDE_DIRS} REQUIRED)
find_path(MSGPACK_INCLUDE_DIR msgpack.h REQUIRED)
find_library(MSGPACK_LIBRARY NAMES msgpack-c msgpackc REQUIRED)
find_path(LEVELDB_INCLUDE_DIR leveldb/c.h REQUIRED)
find_library(LEVELDB_LIBRARY leveldb REQUIRED)
find_package(Threads REQUIRED)
require_header_version(glibc 2.31 ${LIBC_INCLUDE_DIR}/features.h __GLIBC__ __GLIBC_MINOR__)
require_header_version(xxHash 0.8 ${XXHASH_INCLUDE_DIR}/xxhash.h XXH_VERSION_MAJOR XXH_VERSION_MINOR) # XXH3 had other sums before
require_header_version(msgpack-c 3.1 ${MSGPACK_INCLUDE_DIR}/msgpack/version_master.h MSGPACK_VERSION_MAJOR MSGPACK_VERSION_MINOR)
require_header_version(LevelDB 1.22 ${LEVELDB_INCLUDE_DIR}/leveldb/db.h kMajorVersion kMinorVersion)
if(NOT FUSE_FOUND)
  message(WARNING "This build cannot mount volumes, because libfuse 3.14 or later is missing. `sh node/quickstart.sh` provides it.")
endif()

enable_testing()
add_subdirectory(replica)
add_subdirectory(gossip)
add_subdirectory(sim)
add_subdirectory(node)
if(CMOCKA_FOUND)
  add_subdirectory(tests)
else()
  message(STATUS "The tests are not built: they need cmocka")
endif()
