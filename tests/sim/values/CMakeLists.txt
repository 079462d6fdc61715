# The HTTP API brings node/runtime/shard with it. The linker takes the first definition of a function, so those of api.c
# and ../links replace the shipped ones.
file(GLOB sources CONFIGURE_DEPENDS *.c)
set(shared application.c files.c host.c loop.c model.c scenario.c scenario_print.c server.c sites.c syscalls.c tcp.c)
list(TRANSFORM shared PREPEND ../links/)
# Other simulators compile these files too. With two entries for one file, clang-tidy 14 misreads va_start.
add_library(value_sim_shared OBJECT ${shared} ../mqtt/packets.c ../mqtt/socket.c ../mqtt/transcript.c ../swarm/socket.c)
set_target_properties(value_sim_shared PROPERTIES EXPORT_COMPILE_COMMANDS OFF)
target_link_libraries(value_sim_shared sim_cluster node_runtime_link_runner node_http node_protocols_mqtt_session)
add_executable(warren-value-sim ${sources} $<TARGET_OBJECTS:value_sim_shared>)
set_target_properties(warren-value-sim PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests/sim)
target_link_libraries(warren-value-sim sim_cluster node_runtime_link_runner node_http node_protocols_mqtt_session)
target_link_options(warren-value-sim PRIVATE $<TARGET_PROPERTY:warren-link-sim,LINK_OPTIONS>
    LINKER:--allow-multiple-definition,--wrap=node_change,--wrap=pthread_cond_timedwait,--wrap=wait_end)

add_dependencies(simulators warren-value-sim)
sim_seeds(values 1 25 300 warren-value-sim)
