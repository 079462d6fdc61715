# build/warren-bench: the load tool. It is no test by itself; tests/bench/run uses it, and so can a person.
file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
add_executable(warren-bench ${sources})
target_link_libraries(warren-bench node_formats_amqp replication_sys PkgConfig::SSL PkgConfig::CRYPTO)
set_target_properties(warren-bench PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

# build/warren-crowd: many clients that do little, for the system tests and for people.
add_executable(warren-crowd crowd/crowd.c connection.c tls.c)
target_link_libraries(warren-crowd node_formats_amqp PkgConfig::SSL PkgConfig::CRYPTO)
set_target_properties(warren-crowd PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

# build/warren-nats-load: the clients for the comparison with NATS JetStream.
find_library(NATS_LIBRARY nats)
if(NATS_LIBRARY)
    add_executable(warren-nats-load nats/main.c)
    target_link_libraries(warren-nats-load base ${NATS_LIBRARY})
    set_target_properties(warren-nats-load PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
endif()

# build/warren-floor: the system calls of a confirm and nothing else, as a yardstick for processor time.
add_executable(warren-floor floor/floor.c)
target_link_libraries(warren-floor base)
set_target_properties(warren-floor PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

# build/warren-mqtt-load: the MQTT clients of tests/bench/protocols.
add_executable(warren-mqtt-load mqtt/main.c mqtt/client.c)
target_link_libraries(warren-mqtt-load base)
set_target_properties(warren-mqtt-load PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

add_custom_target(load-generators DEPENDS warren-bench warren-crowd warren-floor warren-mqtt-load)
if(NATS_LIBRARY)
    add_dependencies(load-generators warren-nats-load)
endif()

# build/warren-kafka-load and warren-kafka-topic: the clients of tests/bench/kafka and kafka_paths. They need librdkafka.
pkg_check_modules(RDKAFKA QUIET IMPORTED_TARGET rdkafka)
if(RDKAFKA_FOUND AND NOT CMAKE_CROSSCOMPILING)
    add_executable(warren-kafka-load kafka_load/main.c kafka_load/client.c)
    add_executable(warren-kafka-topic kafka_load/topic.c kafka_load/client.c histogram.c)
    foreach(program warren-kafka-load warren-kafka-topic)
        target_link_libraries(${program} base PkgConfig::RDKAFKA Threads::Threads)
        set_target_properties(${program} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
        add_dependencies(load-generators ${program})
    endforeach()
endif()
