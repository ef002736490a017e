# Debian packages, by `cpack` in the build's folder: remora (program, unit, settings, Python package) and libremora-client-dev (for C programs).
configure_file(changelog.in changelog)
add_custom_command(OUTPUT changelog.Debian.gz COMMAND gzip -9nc changelog > changelog.Debian.gz
                   DEPENDS ${CMAKE_CURRENT_BINARY_DIR}/changelog VERBATIM)
add_custom_target(debian_changelog ALL DEPENDS changelog.Debian.gz)

# EXCLUDE_FROM_ALL: for packages, not for `cmake --install`.
set(EACH_HAS copyright ${CMAKE_CURRENT_BINARY_DIR}/changelog.Debian.gz)
install(FILES ${EACH_HAS} DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/remora COMPONENT remora EXCLUDE_FROM_ALL)
install(FILES ${EACH_HAS} DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/libremora-client-dev COMPONENT development EXCLUDE_FROM_ALL)
install(FILES node.conf DESTINATION /etc/remora COMPONENT remora EXCLUDE_FROM_ALL)
install(FILES remora.service remora-mountd.service DESTINATION lib/systemd/system COMPONENT remora EXCLUDE_FROM_ALL)
install(FILES remora-run DESTINATION ${CMAKE_INSTALL_DATADIR}/remora/apparmor COMPONENT remora EXCLUDE_FROM_ALL)
# The command is also the helper of mount(8), and the generator that orders its mounts.
file(CREATE_LINK /usr/bin/remora ${CMAKE_CURRENT_BINARY_DIR}/mount.remora SYMBOLIC)
file(CREATE_LINK /usr/bin/remora ${CMAKE_CURRENT_BINARY_DIR}/remora-generator SYMBOLIC)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/mount.remora DESTINATION sbin COMPONENT remora EXCLUDE_FROM_ALL)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/remora-generator DESTINATION lib/systemd/system-generators COMPONENT remora EXCLUDE_FROM_ALL)
# For the system's Python, which a node does not need. What pip writes beside a package tells fsspec of remora:// URLs.
set(PYTHON_PACKAGES lib/python3/dist-packages)
install(DIRECTORY ../python/src/remora DESTINATION ${PYTHON_PACKAGES} COMPONENT remora EXCLUDE_FROM_ALL PATTERN __pycache__ EXCLUDE)
file(CONFIGURE OUTPUT METADATA CONTENT "Metadata-Version: 2.1\nName: remora\nVersion: @PROJECT_VERSION@\nRequires-Dist: msgpack>=1.0\n" @ONLY)
file(CONFIGURE OUTPUT entry_points.txt CONTENT "[fsspec.specs]\nremora = remora.fsspec:RemoraFileSystem\n")
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/METADATA ${CMAKE_CURRENT_BINARY_DIR}/entry_points.txt
        DESTINATION ${PYTHON_PACKAGES}/remora-${PROJECT_VERSION}.dist-info COMPONENT remora EXCLUDE_FROM_ALL)

set(CPACK_GENERATOR DEB)
set(CPACK_COMPONENTS_ALL remora development)
set(CPACK_PACKAGE_CONTACT "The Remora authors <authors@remora.example>")
set(CPACK_STRIP_FILES ON)
set(CPACK_SET_DESTDIR ON) # for /etc
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_RELEASE 1)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)

set(CPACK_DEBIAN_REMORA_PACKAGE_NAME remora)
set(CPACK_DEBIAN_REMORA_PACKAGE_SECTION net)
set(CPACK_DEBIAN_REMORA_PACKAGE_DEPENDS "adduser, libcurl4") # libcurl is loaded at first use, so it is not detected
set(CPACK_DEBIAN_REMORA_PACKAGE_RECOMMENDS "ca-certificates, fuse3, python3-msgpack")
set(CPACK_DEBIAN_REMORA_PACKAGE_CONTROL_EXTRA conffiles postinst prerm postrm)
list(TRANSFORM CPACK_DEBIAN_REMORA_PACKAGE_CONTROL_EXTRA PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/)
set(CPACK_DEBIAN_REMORA_DESCRIPTION "Programs write ordinary files to a volume and commit them. Programs on other
machines reload and read them. Nodes fetch verified data from each other, and
a majority of a volume's storage nodes stores each commit.")

set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_NAME libremora-client-dev)
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_DEVELOPMENT_DESCRIPTION "This package has the header and the static library with which C programs
call the local node. The library depends only on libc.")
include(CPack)
