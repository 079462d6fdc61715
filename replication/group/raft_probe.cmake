# libraft's source after 0.22.1 still has that version, but copies the configurations and entry arrays that the release takes
# over. With it, raft_*.c would leak those, and free the data of entries that they do not own. Only its behaviour tells it apart.
set(probe ${CMAKE_BINARY_DIR}/raft_probe.c)
file(CONFIGURE OUTPUT ${probe} CONTENT [[
#include <raft.h>
#include <stdlib.h>

int main(void)
{
    struct raft raft;
    struct raft_update update;
    struct raft_snapshot_metadata snapshot = {.index = 1, .term = 1, .configuration_index = 1};
    struct raft_event start = {.type = RAFT_START, .start = {.term = 1, .metadata = &snapshot, .start_index = 2}};
    raft_configuration_init(&snapshot.configuration);
    if (raft_init(&raft, NULL, NULL, 1, "1") || raft_configuration_add(&snapshot.configuration, 2, "2", RAFT_VOTER)) _Exit(2);
    if (raft_step(&raft, &start, &update)) _Exit(2);
    _Exit(raft.configuration.servers != snapshot.configuration.servers);
}
]])
try_run(raft_probe_status raft_probe_built ${CMAKE_BINARY_DIR} ${probe} LINK_LIBRARIES ${raft_probe_libraries}
        COMPILE_OUTPUT_VARIABLE compiler_output RUN_OUTPUT_VARIABLE probe_output)
if(NOT raft_probe_built OR NOT raft_probe_status MATCHES "^[01]$")
    message(FATAL_ERROR "cannot run a program with libraft (${raft_probe_status}):\n${compiler_output}${probe_output}")
elseif(raft_probe_status)
    message(FATAL_ERROR "this libraft is newer than the release 0.22.1, and frees memory differently. Install that release.")
endif()
