# ctest -L fuzz. Each fuzz_<name>.c is one fuzzer; its first line names the rooms that it links:
#
#     // room: node_protocols_amqp_codec
#
# With WARREN_FUZZ (clang) it is a libFuzzer binary with ASan and UBSan. Without, standalone.c feeds it the files of
# corpus/<name>/ and a seeded number of mutations of them, so that every compiler runs the fuzzers.
set(WARREN_FUZZ_RUNS 20000 CACHE STRING "mutations that each fuzzer tries under ctest")
set(WARREN_FUZZ_SECONDS 40 CACHE STRING "and the time it has for them")
set(WARREN_FUZZ_SEED 1 CACHE STRING "seed of those mutations")

if(WARREN_FUZZ)
    if(NOT CMAKE_C_COMPILER_ID MATCHES "Clang")
        message(FATAL_ERROR "WARREN_FUZZ needs clang: cmake -DCMAKE_C_COMPILER=clang -DWARREN_FUZZ=ON")
    endif()
    # The rooms must be instrumented too, or the fuzzer is blind.
    get_property(rooms DIRECTORY ${CMAKE_SOURCE_DIR} PROPERTY BUILDSYSTEM_TARGETS)
    foreach(room ${rooms})
        get_target_property(type ${room} TYPE)
        if(type STREQUAL STATIC_LIBRARY)
            target_compile_options(${room} PRIVATE -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all)
            target_link_options(${room} PUBLIC -fsanitize=address,undefined)
        endif()
    endforeach()
endif()

file(GLOB fuzzers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz_*.c)
foreach(source ${fuzzers})
    get_filename_component(target ${source} NAME_WE)
    string(REGEX REPLACE "^fuzz_" "" name ${target})
    file(STRINGS ${source} first_line LIMIT_COUNT 1)
    if(NOT first_line MATCHES "^// room: (.+)$")
        message(FATAL_ERROR "${source}: the first line must be // room: <library> ...")
    endif()
    string(REPLACE " " ";" rooms "${CMAKE_MATCH_1}")
    set(corpus ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
    add_executable(${target} ${source})
    target_compile_options(${target} PRIVATE -Wno-missing-prototypes) # LLVMFuzzerTestOneInput has no header
    target_link_libraries(${target} ${rooms})
    if(WARREN_FUZZ)
        set(found ${CMAKE_CURRENT_BINARY_DIR}/found/${name})
        file(MAKE_DIRECTORY ${found})
        target_compile_options(${target} PRIVATE -fsanitize=fuzzer,address,undefined -fno-sanitize-recover=all)
        target_link_options(${target} PRIVATE -fsanitize=fuzzer,address,undefined)
        if(EXISTS ${corpus})
            list(APPEND found ${corpus})
        endif()
        add_test(NAME fuzz/${name} COMMAND ${target} -runs=${WARREN_FUZZ_RUNS} -max_total_time=${WARREN_FUZZ_SECONDS} -seed=${WARREN_FUZZ_SEED} ${found})
    else()
        target_sources(${target} PRIVATE standalone.c)
        add_test(NAME fuzz/${name}
            COMMAND ${target} --runs ${WARREN_FUZZ_RUNS} --seed ${WARREN_FUZZ_SEED} ${corpus})
    endif()
    set_tests_properties(fuzz/${name} PROPERTIES LABELS fuzz TIMEOUT 900)
endforeach()
