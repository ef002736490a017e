file(GLOB_RECURSE NODE_SOURCES CONFIGURE_DEPENDS src/*.c)
file(GLOB_RECURSE CLIENT_SOURCES CONFIGURE_DEPENDS src/client/*.c)
file(GLOB_RECURSE CLI_SOURCES CONFIGURE_DEPENDS src/tools/cli/*.c)
file(GLOB_RECURSE MANUAL_SOURCES CONFIGURE_DEPENDS src/tools/manual/*.c)
file(GLOB CSI_SOURCES CONFIGURE_DEPENDS src/tools/csi/*.c)
list(REMOVE_ITEM NODE_SOURCES ${CLIENT_SOURCES} ${CLI_SOURCES} ${MANUAL_SOURCES} ${CSI_SOURCES}
     ${CMAKE_CURRENT_SOURCE_DIR}/src/main.c ${CMAKE_CURRENT_SOURCE_DIR}/src/main_csi.c
     ${CMAKE_CURRENT_SOURCE_DIR}/src/main_node.c ${CMAKE_CURRENT_SOURCE_DIR}/src/main_mountd.c)

# Without libfuse3 all but mounting works.
file(GLOB_RECURSE MOUNT_SOURCES CONFIGURE_DEPENDS src/fs/mount/*.c)
list(FILTER MOUNT_SOURCES EXCLUDE REGEX "/(acl|hidden|journal|locks|point|served|inodes\\w*|notifier\\w*|shared_mirror\\w*|without_fuse/mounts)\\.c$")
if(FUSE_FOUND)
  list(REMOVE_ITEM NODE_SOURCES ${CMAKE_CURRENT_SOURCE_DIR}/src/fs/mount/without_fuse/mounts.c)
else()
  list(REMOVE_ITEM NODE_SOURCES ${MOUNT_SOURCES})
endif()

# Under ASan, optimising these sources takes longer than it saves in the tests. The hot loops are in replica and gossip.
if(REMORA_SANITIZE MATCHES "address" AND NOT REMORA_FUZZ_COMPARISONS)
  add_compile_options(-O0)
endif()

# What an app links: nothing of the core but its record packing.
add_library(remora_client STATIC ${CLIENT_SOURCES})
target_include_directories(remora_client PUBLIC include PRIVATE src)
target_link_libraries(remora_client PUBLIC replica)

# The page that it serves to browsers, as files of their own.
file(GLOB PAGE CONFIGURE_DEPENDS src/services/dashboard/page/*)
string(REPLACE ";" "," PAGE_LIST "${PAGE}")
add_custom_command(
  OUTPUT page.c
  COMMAND ${CMAKE_COMMAND} -DOUTPUT=page.c -DFILES=${PAGE_LIST} -P ${CMAKE_CURRENT_SOURCE_DIR}/src/services/dashboard/embed.cmake
  DEPENDS ${PAGE} src/services/dashboard/embed.cmake VERBATIM)

add_library(remora_node STATIC ${NODE_SOURCES} ${CMAKE_CURRENT_BINARY_DIR}/page.c)
target_include_directories(remora_node PUBLIC include src)
target_include_directories(remora_node SYSTEM PRIVATE ${CURL_INCLUDE_DIRS})
target_link_libraries(remora_node PUBLIC remora_client gossip replica_leveldb replica_files PkgConfig::CZMQ PkgConfig::ZMQ
                      PkgConfig::SODIUM PkgConfig::MICROHTTPD PkgConfig::EXPAT PkgConfig::JANSSON
                      PkgConfig::CRYPTO Threads::Threads ${CMAKE_DL_LIBS})
if(FUSE_FOUND)
  target_link_libraries(remora_node PUBLIC PkgConfig::FUSE)
  target_include_directories(remora_node SYSTEM PUBLIC ${FUSE_INCLUDEDIR}) # or <fuse3/…> would be the system's, which may be older
endif()

# `remora up --system` installs the package's units and AppArmor profile, also from a wheel or an archive.
function(read_as_characters file variable)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${file})
  file(READ ${file} bytes HEX)
  string(REGEX REPLACE "(..)" "'\\\\x\\1'," characters "${bytes}")
  set(${variable} "${characters}" PARENT_SCOPE)
endfunction()
read_as_characters(debian/remora.service NODE_UNIT)
read_as_characters(debian/remora-mountd.service HELPER_UNIT)
read_as_characters(debian/remora-run PROFILE)
configure_file(debian/units.c.in units.c @ONLY)

add_library(remora_cli STATIC ${CLI_SOURCES} ${CMAKE_CURRENT_BINARY_DIR}/units.c)
target_include_directories(remora_cli PUBLIC src)
target_link_libraries(remora_cli PUBLIC remora_client remora_node)

add_executable(remora src/main.c)
target_link_libraries(remora PRIVATE remora_cli)
target_link_options(remora PRIVATE LINKER:--as-needed) # a client loads a few libraries only
add_executable(remora-node src/main_node.c)
target_link_libraries(remora-node PRIVATE remora_node remora_client)

# The privileged helper consists of exactly these files and libc.
set(MOUNTD_SOURCES backing.c closer.c kernel.c lookup.c message.c pods.c server.c signals.c spawn.c stuck.c target.c tenant.c)
list(TRANSFORM MOUNTD_SOURCES PREPEND src/fs/mountd/)
add_executable(remora-mountd src/main_mountd.c src/platform/process/mount_table.c ${MOUNTD_SOURCES})
target_include_directories(remora-mountd PRIVATE src)
target_link_libraries(remora-mountd PRIVATE Threads::Threads)
add_dependencies(remora remora-node remora-mountd)

# The CSI driver. Its messages are generated while configuring, so that the linters find the header without a build.
if(GRPC_FOUND AND PROTOC_C)
  set(PROTO ${CMAKE_CURRENT_SOURCE_DIR}/src/tools/csi/csi.proto)
  set(MESSAGES ${CMAKE_CURRENT_BINARY_DIR}/csi)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROTO})
  if(${PROTO} IS_NEWER_THAN ${MESSAGES}/csi.pb-c.c)
    file(MAKE_DIRECTORY ${MESSAGES})
    execute_process(COMMAND ${PROTOC_C} --c_out=${MESSAGES} csi.proto WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}/src/tools/csi
                    COMMAND_ERROR_IS_FATAL ANY)
  endif()
  add_library(remora_csi STATIC ${CSI_SOURCES} ${MESSAGES}/csi.pb-c.c)
  target_include_directories(remora_csi SYSTEM PUBLIC ${MESSAGES})
  target_link_libraries(remora_csi PUBLIC remora_cli PkgConfig::GRPC)
  add_executable(remora-csi src/main_csi.c)
  target_link_libraries(remora-csi PRIVATE remora_csi)
  target_link_options(remora-csi PRIVATE LINKER:--as-needed)
  install(TARGETS remora-csi COMPONENT remora)
else()
  message(STATUS "remora-csi is not built: it needs libnghttp2, libprotobuf-c and protoc-c")
endif()

# The manual page and the shell's completion, from the tables that --help prints.
add_executable(remora-manual ${MANUAL_SOURCES})
target_link_libraries(remora-manual PRIVATE remora_cli)
add_custom_command(OUTPUT remora.1.gz COMMAND remora-manual page | gzip -9n > remora.1.gz
                   DEPENDS remora-manual VERBATIM)
add_custom_command(
  OUTPUT remora.bash
  COMMAND remora-manual completion > remora.bash
  COMMAND ${CMAKE_COMMAND} -E cat ${CMAKE_CURRENT_SOURCE_DIR}/src/tools/manual/completion.bash >> remora.bash
  DEPENDS remora-manual src/tools/manual/completion.bash VERBATIM)
add_custom_target(manual ALL DEPENDS remora.1.gz remora.bash)

# What is installed for apps: one archive that needs nothing but libc, with the names of remora.h and no others.
if(CMAKE_LIBRARY_ARCHITECTURE) # Debian's lib/x86_64-linux-gnu, below whatever prefix
  set(CMAKE_INSTALL_LIBDIR lib/${CMAKE_LIBRARY_ARCHITECTURE} CACHE PATH "Libraries")
endif()
include(GNUInstallDirs)
add_library(remora_client_objects OBJECT ${CLIENT_SOURCES})
target_sources(remora_client_objects PRIVATE ../replica/src/base/buffer.c ../replica/src/base/error.c ../replica/src/base/ids.c
                                             ../replica/src/base/list.c ../replica/src/base/pack.c)
target_include_directories(remora_client_objects PRIVATE include src ../replica/include ../replica/src)
target_include_directories(remora_client_objects SYSTEM PRIVATE ${MSGPACK_INCLUDE_DIR})
target_compile_options(remora_client_objects PRIVATE -fPIC)
add_custom_command(
  OUTPUT remora_client.o
  COMMAND ${CMAKE_LINKER} -r -o remora_client.o $<TARGET_OBJECTS:remora_client_objects>
  COMMAND ${CMAKE_OBJCOPY} --wildcard --keep-global-symbol=remora_* remora_client.o
  DEPENDS remora_client_objects $<TARGET_OBJECTS:remora_client_objects>
  COMMAND_EXPAND_LISTS VERBATIM)
add_library(remora_client_installed STATIC ${CMAKE_CURRENT_BINARY_DIR}/remora_client.o)
set_target_properties(remora_client_installed PROPERTIES LINKER_LANGUAGE C OUTPUT_NAME remora_client
                                                         ARCHIVE_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/installed)
file(RELATIVE_PATH PC_PREFIX /${CMAKE_INSTALL_LIBDIR}/pkgconfig /)
configure_file(remora-client.pc.in remora-client.pc @ONLY)

install(TARGETS remora remora-mountd COMPONENT remora)
# It lies one level deeper than the others. One search path for both levels would lead out of the installed tree.
string(REPLACE "$ORIGIN/" "$ORIGIN/../" NODE_RPATH "${CMAKE_INSTALL_RPATH}")
set_target_properties(remora-node PROPERTIES INSTALL_RPATH "${NODE_RPATH}")
install(TARGETS remora-node DESTINATION ${CMAKE_INSTALL_LIBEXECDIR}/remora COMPONENT remora)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/remora.1.gz DESTINATION ${CMAKE_INSTALL_MANDIR}/man1 COMPONENT remora)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/remora.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME remora
        COMPONENT remora)
install(DIRECTORY ../docs/ DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/remora COMPONENT remora PATTERN __pycache__ EXCLUDE)
install(FILES ../CHANGELOG.md DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/remora COMPONENT remora)
install(TARGETS remora_client_installed COMPONENT development)
install(FILES include/remora/remora.h DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/remora COMPONENT development)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/remora-client.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig COMPONENT development)
if(NOT CMAKE_CROSSCOMPILING) # the packages' dependencies are looked up among this machine's
  add_subdirectory(debian)
endif()
