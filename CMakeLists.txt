cmake_minimum_required(VERSION 3.25)
project(warren VERSION 0.1.0 LANGUAGES C)

set(CMAKE_C_STANDARD 11)
set(CMAKE_C_EXTENSIONS ON)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "" FORCE)
endif()
set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2 -g -fno-omit-frame-pointer") # no -DNDEBUG: checks are on in every build
# The build type of ha/cluster and the tests, which compiles in about a third of the time. Packages and benchmarks do not use it.
set(CMAKE_C_FLAGS_QUICK "-O1 -g1 -fno-omit-frame-pointer")

set(WARREN_SANITIZE "" CACHE STRING "address,undefined or thread: builds everything with these sanitizers")
option(WARREN_TESTS "build the tests" ${PROJECT_IS_TOP_LEVEL}) # not for who fetches Warren into a project of their own
option(WARREN_FUZZ "build the fuzzers with clang's libFuzzer" OFF)

set(is_test_build OFF)
if(CMAKE_BUILD_TYPE STREQUAL "Quick" OR WARREN_SANITIZE OR WARREN_FUZZ)
    set(is_test_build ON)
endif()

find_program(CCACHE ccache)
if(CCACHE)
    # In depend mode, a cache miss does not run the preprocessor twice.
    set(ccache_settings CCACHE_DEPEND=1)
    if(is_test_build) # All clones share these objects, so the debug information may name the directory of another clone.
        list(APPEND ccache_settings CCACHE_BASEDIR=${PROJECT_SOURCE_DIR} CCACHE_NOHASHDIR=1)
    endif()
    set(CMAKE_C_COMPILER_LAUNCHER env ${ccache_settings} ${CCACHE})
endif()

add_compile_definitions(_GNU_SOURCE)
add_compile_options(-Wall -Wextra -Wformat-security -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wpointer-arith -Wvla
    -Wno-missing-field-initializers)
# A warning that only full optimisation produces must not stop a user's build. `tests/run long` fails on it.
option(WARREN_WERROR "warnings are errors" ${is_test_build})
if(WARREN_WERROR)
    add_compile_options(-Werror)
endif()
# A message's path crosses many files: optimising at link time saves a tenth of its instructions. The objects hold plain
# code too, which the tests link (tests/CMakeLists.txt), so that only the program waits for it.
option(WARREN_LTO "optimise the program at link time; OFF links faster while you work on it" ON)
if(WARREN_LTO AND CMAKE_C_COMPILER_ID STREQUAL "GNU" AND NOT is_test_build)
    add_compile_options(-flto=auto -ffat-lto-objects)
    add_link_options(-flto=auto)
endif()
if(is_test_build)
    # Below -O2, GCC knows too little about values for these two warnings.
    add_compile_options($<$<C_COMPILER_ID:GNU>:-Wno-format-truncation> $<$<C_COMPILER_ID:GNU>:-Wno-maybe-uninitialized>)
    find_program(LLD ld.lld)
    if(LLD) # The tests are hundreds of programs, and lld links them faster.
        add_link_options(-fuse-ld=lld)
    endif()
endif()
if(WARREN_SANITIZE OR WARREN_FUZZ)
    add_compile_options(-Og -g1) # Optimising instrumented code further takes longer than it saves.
endif()
if(WARREN_SANITIZE)
    add_compile_options(-fsanitize=${WARREN_SANITIZE} -fno-sanitize-recover=all)
    add_link_options(-fsanitize=${WARREN_SANITIZE})
endif()

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
# Debian 12's own libraft (0.15) counts replicas to commit entries of old terms, which loses confirmed data.
pkg_check_modules(RAFT REQUIRED IMPORTED_TARGET raft>=0.22)
if(NOT RAFT_VERSION VERSION_LESS 0.23)
    message(FATAL_ERROR "libraft ${RAFT_VERSION} is newer than 0.22: check replication/group/raft_*.c against it first")
endif()
# Servers seldom have that version: the program brings it along.
find_library(RAFT_ARCHIVE libraft.a HINTS ${RAFT_LIBDIR})
if(RAFT_ARCHIVE)
    set_target_properties(PkgConfig::RAFT PROPERTIES INTERFACE_LINK_LIBRARIES ${RAFT_ARCHIVE})
endif()
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)
pkg_check_modules(PCRE2 REQUIRED IMPORTED_TARGET libpcre2-8)
pkg_check_modules(MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd)
pkg_check_modules(PCRE2 REQUIRED IMPORTED_TARGET libpcre2-8)
pkg_check_modules(CRYPTO REQUIRED IMPORTED_TARGET libcrypto)
pkg_check_modules(SSL REQUIRED IMPORTED_TARGET libssl)
pkg_check_modules(ZLIB REQUIRED IMPORTED_TARGET zlib)
pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl)
pkg_check_modules(SYSTEMD REQUIRED IMPORTED_TARGET libsystemd)
pkg_check_modules(CJOSE REQUIRED IMPORTED_TARGET cjose)
pkg_check_modules(LDAP REQUIRED IMPORTED_TARGET ldap lber)
# Debian 13 lacks the shared library of version 2.5, so a program that is built on Debian 12 brings that version along.
find_library(LDAP_ARCHIVE libldap.a)
find_library(LBER_ARCHIVE liblber.a)
find_library(GNUTLS_LIBRARY libgnutls.so.30)
find_library(SASL_LIBRARY libsasl2.so.2)
if(LDAP_ldap_VERSION VERSION_LESS 2.6 AND LDAP_ARCHIVE AND LBER_ARCHIVE AND GNUTLS_LIBRARY AND SASL_LIBRARY)
    set_target_properties(PkgConfig::LDAP PROPERTIES
        INTERFACE_LINK_LIBRARIES "${LDAP_ARCHIVE};${LBER_ARCHIVE};${GNUTLS_LIBRARY};${SASL_LIBRARY}"
        INTERFACE_LINK_OPTIONS "LINKER:--exclude-libs=libldap.a:liblber.a") # libcurl keeps using the system's copy.
endif()
find_library(WSLAY_LIBRARY wslay REQUIRED) # Debian's package has no file for pkg-config.

# One static library per room (folder). The order of these lines is the order of the layers: a room links what stands
# above it here, never below, so an arrow against the direction of the house does not link.
function(warren_room path)
    cmake_parse_arguments(ROOM "" "" "LINK" ${ARGN})
    string(REPLACE "/" "_" name ${path})
    file(GLOB sources CONFIGURE_DEPENDS ${path}/*.c)
    list(FILTER sources EXCLUDE REGEX "/(main|.*_main)\\.c$")
    if(sources)
        add_library(${name} STATIC ${sources})
        target_include_directories(${name} PUBLIC ${PROJECT_SOURCE_DIR})
        target_link_libraries(${name} PUBLIC ${ROOM_LINK})
    else()
        add_library(${name} INTERFACE)
        target_include_directories(${name} INTERFACE ${PROJECT_SOURCE_DIR})
        target_link_libraries(${name} INTERFACE ${ROOM_LINK})
    endif()
endfunction()

warren_room(base LINK PkgConfig::XXHASH Threads::Threads m)
# The commit is that of the last configuration, which follows the branch: its journal changes with each commit.
execute_process(COMMAND git rev-parse --short=10 HEAD WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
    OUTPUT_VARIABLE WARREN_COMMIT OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
if(NOT WARREN_COMMIT)
    set(WARREN_COMMIT unknown)
elseif(EXISTS ${PROJECT_SOURCE_DIR}/.git/logs/HEAD)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/.git/logs/HEAD)
endif()
set_source_files_properties(base/version.c PROPERTIES
    COMPILE_DEFINITIONS "WARREN_VERSION=\"${PROJECT_VERSION}\";WARREN_COMMIT=\"${WARREN_COMMIT}\"")
warren_room(config LINK base PkgConfig::CRYPTO)
warren_room(router LINK base config PkgConfig::JANSSON PkgConfig::PCRE2)
warren_room(replication LINK base)
warren_room(replication/sys LINK replication PkgConfig::UV PkgConfig::SSL PkgConfig::CRYPTO)
warren_room(replication/log LINK replication_sys)
warren_room(replication/store LINK replication_sys PkgConfig::ZLIB)
warren_room(replication/group LINK replication_log replication_store PkgConfig::RAFT)
warren_room(replication/cluster LINK replication_group)
warren_room(replication/link LINK replication_sys PkgConfig::CRYPTO)
warren_room(node/queue/message LINK base PkgConfig::JANSSON)
warren_room(node/protocols/amqp/codec LINK node_queue_message)
warren_room(node/protocols/amqp10/codec LINK node_protocols_amqp_codec)
warren_room(node/access/audit LINK node_queue_message)
warren_room(node/protocols/mqtt/codec LINK node_queue_message)
warren_room(node/queue/machine LINK base router replication_store node_queue_message node_protocols_mqtt_codec)
file(GLOB machine_parts CONFIGURE_DEPENDS node/queue/machine/*/*.c) # They call each other, so they share one library.
target_sources(node_queue_machine PRIVATE ${machine_parts})
warren_room(node/cluster/meta LINK node_queue_machine)
warren_room(node/access/auth LINK config router PkgConfig::CRYPTO PkgConfig::CJOSE)
warren_room(node/protocols/common LINK node_protocols_amqp10_codec node_access_auth node_queue_machine router)
warren_room(node/access/rules LINK node_protocols_common node_queue_message)
warren_room(node/protocols/amqp/session LINK node_access_rules node_protocols_amqp10_codec)
warren_room(node/protocols/stream LINK node_access_rules node_protocols_amqp10_codec PkgConfig::ZLIB)
warren_room(node/protocols/websocket LINK base ${WSLAY_LIBRARY} PkgConfig::CRYPTO)
warren_room(node/protocols/stomp LINK node_access_rules node_protocols_websocket node_protocols_amqp_session) # node_protocols_amqp_session has the filters of streams.
warren_room(node/protocols/mqtt/session LINK node_access_rules node_protocols_websocket)
warren_room(node/protocols/amqp10/session LINK node_access_rules node_protocols_websocket node_protocols_amqp_session)
warren_room(node/cluster/mail LINK node_queue_machine)
warren_room(node/queue/port LINK node_access_audit node_cluster_mail node_protocols_common node_protocols_amqp10_codec)
warren_room(node/queue/leader LINK node_queue_port node_cluster_meta replication_group)
warren_room(node/cluster/control LINK node_queue_leader replication_cluster)
warren_room(node/cluster/broker LINK node_cluster_control)
warren_room(node/queue/inspect LINK node_cluster_broker)
warren_room(node/sites/standby LINK node_cluster_broker)
warren_room(node/runtime/engine LINK replication_link node_sites_standby node_queue_inspect)
warren_room(node/runtime/fetch LINK replication_sys PkgConfig::CURL Threads::Threads)
warren_room(node/access/ldap LINK node_access_auth replication_sys PkgConfig::LDAP Threads::Threads)
warren_room(node/runtime/net LINK replication_sys)
warren_room(node/sites/site_link LINK replication_sys)
warren_room(node/runtime/logger LINK base PkgConfig::SYSTEMD)
warren_room(node/runtime/shard LINK node_protocols_amqp_session node_protocols_stream node_protocols_stomp node_protocols_mqtt_session node_protocols_amqp10_session node_runtime_logger node_runtime_net node_sites_site_link node_runtime_fetch node_access_ldap node_runtime_engine node_access_auth replication_link replication_cluster config)
warren_room(node/sites/links/client LINK node_protocols_amqp10_codec)
warren_room(node/http/request LINK node_runtime_shard PkgConfig::MICROHTTPD PkgConfig::JANSSON PkgConfig::PCRE2 PkgConfig::ZLIB)
warren_room(node/sites/backup LINK node_http_request)
warren_room(node/runtime/start LINK node_runtime_shard node_sites_backup PkgConfig::SYSTEMD)
warren_room(node/http/server LINK node_http_request)
warren_room(node/http/state LINK node_http_server)
warren_room(node/http/stats LINK node_http_state)
warren_room(node/http/api LINK node_http_stats node_sites_links_federation PkgConfig::CRYPTO)
warren_room(node/http/definitions LINK node_http_api node_runtime_fetch PkgConfig::CRYPTO)
warren_room(node/http/metrics LINK node_http_api)
warren_room(node/http/inspect LINK node_http_api node_sites_backup)
warren_room(node/http LINK node_http_definitions node_http_inspect node_http_metrics)
file(GLOB page CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/node/http/page/*) # the management page is part of the program
add_custom_command(OUTPUT ${PROJECT_BINARY_DIR}/page_files.c DEPENDS ${page}
    COMMAND ${CMAKE_COMMAND} -DFOLDER=${PROJECT_SOURCE_DIR}/node/http/page -DOUT=${PROJECT_BINARY_DIR}/page_files.c
            -P ${PROJECT_SOURCE_DIR}/node/http/page/embed.cmake)
target_sources(node_http_api PRIVATE ${PROJECT_BINARY_DIR}/page_files.c)
warren_room(node/sites/links/bridge LINK node_sites_links_client router PkgConfig::JANSSON)
warren_room(node/sites/links/shovel LINK node_sites_links_bridge PkgConfig::JANSSON)
warren_room(node/sites/links/federation LINK node_sites_links_bridge router)
warren_room(node/sites/links/runner LINK node_sites_links_shovel node_sites_links_federation node_runtime_shard config)

if(EXISTS ${PROJECT_SOURCE_DIR}/node/main.c)
    add_executable(warrend node/main.c)
    target_link_libraries(warrend node_sites_links_runner node_http node_runtime_start)
endif()

include(ha/deploy/install.cmake)

if(WARREN_TESTS)
    enable_testing()
    add_subdirectory(tests)
endif()
