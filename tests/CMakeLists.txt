# The staircase: ctest -L unit | wire | sim | fuzz | system. Each folder adds its own rung.
pkg_check_modules(CMOCKA REQUIRED IMPORTED_TARGET cmocka)

add_link_options(-fno-lto) # a hundred tests that were each optimised at link time would take minutes, and show no more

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
    if(room MATCHES "^(replication/|node/(queue/machine|queue/leader|runtime/engine|sites/standby)$)") # they write files: the simulator's disk can crash
        target_link_libraries(${target} sim_disk)
    endif()
    if(room MATCHES "^node/sites/links/") # clients against the real session, back to back
        target_link_libraries(${target} node_protocols_amqp_session)
    endif()
    set(words "")
    if(short STREQUAL machine_property)
        set(words 1 50)
    endif()
    add_test(NAME unit/${room}/${short} COMMAND ${target} ${words})
    set_tests_properties(unit/${room}/${short} PROPERTIES LABELS unit)
endforeach()
# The longest by far begins first, and shares its 200 seeds with three more.
set_tests_properties(unit/node/queue/machine/machine_property PROPERTIES COST 100)
foreach(first 51 101 151)
    add_test(NAME unit/node/queue/machine/machine_property_${first} COMMAND unit_node_queue_machine_machine_property ${first} 50)
    set_tests_properties(unit/node/queue/machine/machine_property_${first} PROPERTIES LABELS unit COST 100)
endforeach()

foreach(rung wire sim fuzz bench)
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${rung}/CMakeLists.txt)
        add_subdirectory(${rung})
    endif()
endforeach()

add_test(NAME unit/node/queue/machine/private_headers COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint/machine_parts.py)
set_tests_properties(unit/node/queue/machine/private_headers PROPERTIES LABELS unit)
