# The suites that ctest runs: ctest -L unit | wire | sim | fuzz. The long tests need `-C long`.
pkg_check_modules(CMOCKA REQUIRED IMPORTED_TARGET cmocka)

add_link_options(-fno-lto) # a hundred tests that were each optimised at link time would take minutes, and show no more

# warren_test(SUITE/NAME PROGRAM ARGUMENT... [ONLY_IN CONFIGURATION]) adds a test that reports its CPU time. Its label is SUITE,
# or SUITE-CONFIGURATION. PROGRAM is a target or a path.
function(warren_test name program)
    cmake_parse_arguments(PARSE_ARGV 2 TEST "" ONLY_IN "")
    string(REGEX MATCH "^[^/]+" label ${name})
    if(TARGET ${program})
        set(program ${CMAKE_CROSSCOMPILING_EMULATOR} $<TARGET_FILE:${program}>)
    endif()
    if(TEST_ONLY_IN)
        string(APPEND label -${TEST_ONLY_IN})
    endif()
    add_test(NAME ${name} COMMAND ${PROJECT_SOURCE_DIR}/tests/runner/timed ${program} ${TEST_UNPARSED_ARGUMENTS} CONFIGURATIONS ${TEST_ONLY_IN})
    set_tests_properties(${name} PROPERTIES LABELS ${label})
endfunction()

# tests/unit mirrors the tree: unit/node/queue/machine/requeue_test.c links the room node_queue_machine and is the test node/queue/machine/requeue.
# `ninja unit` builds them all.
add_custom_target(unit)
file(GLOB_RECURSE unit_tests CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/unit unit/*_test.c)
foreach(source ${unit_tests})
    get_filename_component(room ${source} DIRECTORY)
    get_filename_component(file ${source} NAME_WE)
    string(REPLACE "/" "_" library ${room})
    string(REGEX REPLACE "_test$" "" short ${file})
    set(target unit_${library}_${short})
    add_executable(${target} unit/${source})
    add_dependencies(unit ${target})
    if(WARREN_SANITIZE AND NOT short STREQUAL machine_property) # to optimise a test takes longer than to run it, but for this one
        target_compile_options(${target} PRIVATE -O0)
    endif()
    target_link_libraries(${target} ${library} PkgConfig::CMOCKA)
    if(room MATCHES "^(replication/|node/(queue/machine|queue/cleaner|queue/leader|runtime/engine|sites/standby)$)") # they write files: the simulator's disk can crash
        target_link_libraries(${target} sim_disk)
    endif()
    if(room MATCHES "^node/(sites/links/|runtime/link_runner|protocols/(stomp|amqp10/session))") # They use the AMQP 0-9-1 session or its harness.
        target_link_libraries(${target} node_protocols_amqp_session)
    endif()
    if(room STREQUAL node/protocols/kafka/session) # It shares the fixture of STOMP's tests.
        target_link_libraries(${target} node_protocols_stomp node_protocols_amqp_session)
    endif()
    if(room MATCHES "^node/sites/(archive/replay|backup/layout)$")
        target_sources(${target} PRIVATE sim/pair/bucket.c)
        target_link_libraries(${target} sim_disk)
    endif()
    if(source STREQUAL replication/store/loans_test.c) # It runs the sweep.
        target_link_libraries(${target} replication_cluster)
    endif()
    if(short STREQUAL machine_property) # Its arguments are the first seed and the number of seeds.
        if(CMAKE_CROSSCOMPILING_EMULATOR) # Under QEMU, all seeds would take longer than the other tests together.
            warren_test(unit/${room}/${short} ${target} 1 2)
        else()
            warren_test(unit/${room}/${short} ${target} 1 80)
        endif()
        foreach(first 81 141)
            warren_test(unit/${room}/${short}_${first} ${target} ${first} 60 ONLY_IN long)
        endforeach()
    else()
        warren_test(unit/${room}/${short} ${target})
    endif()
endforeach()
warren_test(unit/base/mem-unsanitized unit_base_mem ONLY_IN unsanitized) # One of its cases needs the C library's malloc.

foreach(rung wire sim fuzz bench)
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${rung}/CMakeLists.txt)
        add_subdirectory(${rung})
    endif()
endforeach()

warren_test(unit/node/queue/machine/private_headers ${CMAKE_CURRENT_SOURCE_DIR}/lint/machine_parts.py)
warren_test(unit/lint/old_levels ${CMAKE_CURRENT_SOURCE_DIR}/lint/old_levels_test.py)

add_library(tsan_support OBJECT EXCLUDE_FROM_ALL lib/tsan_support.c)
if(WARREN_SANITIZE STREQUAL thread)
    target_link_libraries(warrend tsan_support)
endif()
