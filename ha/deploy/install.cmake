# What is installed, all of it below the prefix, and the Debian package: cpack --config build/CPackConfig.cmake
set(CMAKE_SKIP_INSTALL_ALL_DEPENDENCY ON) # what is installed is built; tests are not
install(TARGETS warrend DESTINATION bin)
install(DIRECTORY ${PROJECT_SOURCE_DIR}/ha DESTINATION share/warren USE_SOURCE_PERMISSIONS
    PATTERN "__pycache__" EXCLUDE PATTERN "deploy" EXCLUDE)
install(DIRECTORY ${PROJECT_SOURCE_DIR}/docs DESTINATION share/doc/warren)
install(FILES ${PROJECT_SOURCE_DIR}/README.md DESTINATION share/doc/warren)
install(FILES ${PROJECT_SOURCE_DIR}/ha/deploy/warren.sysusers DESTINATION lib/sysusers.d RENAME warren.conf)
install(CODE "set(deploy ${PROJECT_SOURCE_DIR}/ha/deploy)\nset(made ${PROJECT_BINARY_DIR}/installed)\nset(program \"$<TARGET_FILE:warrend>\")\nset(version ${PROJECT_VERSION})")
install(SCRIPT ${PROJECT_SOURCE_DIR}/ha/deploy/install_files.cmake)

if(PROJECT_IS_TOP_LEVEL)
    set(CPACK_GENERATOR DEB)
    set(CPACK_PACKAGE_NAME warren)
    # apt installs only a higher version, so the package's version includes the time of the commit, in UTC.
    execute_process(COMMAND ${CMAKE_COMMAND} -E env TZ=UTC git log -1 --no-show-signature --format=%cd --date=format-local:%Y%m%d%H%M%S
        WORKING_DIRECTORY ${PROJECT_SOURCE_DIR} OUTPUT_VARIABLE commit_time OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
    if(commit_time)
        set(CPACK_PACKAGE_VERSION ${PROJECT_VERSION}+${commit_time}.${WARREN_COMMIT})
    endif()
    set(CPACK_PACKAGE_VENDOR "the Warren authors")
    set(CPACK_PACKAGE_CONTACT "the Warren authors <warren@localhost>")
    set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "RabbitMQ-compatible message broker with Raft-replicated queues")
    set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
    set(CPACK_STRIP_FILES ON)
    set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
    set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
    set(CPACK_DEBIAN_PACKAGE_DEPENDS "python3:any, passwd")
    set(CPACK_DEBIAN_PACKAGE_RECOMMENDS ca-certificates)
    set(CPACK_DEBIAN_PACKAGE_SUGGESTS "haproxy, amqp-tools")
    set(CPACK_DEBIAN_PACKAGE_SECTION net)
    file(WRITE ${PROJECT_BINARY_DIR}/conffiles "/etc/warren/warren.conf\n/etc/logrotate.d/warren\n")
    set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${PROJECT_SOURCE_DIR}/ha/deploy/postinst
        ${PROJECT_SOURCE_DIR}/ha/deploy/prerm ${PROJECT_SOURCE_DIR}/ha/deploy/postrm ${PROJECT_BINARY_DIR}/conffiles)
    include(CPack)
endif()
