# Whole clusters in one thread. sim_disk is shared with unit tests of what writes files.
add_library(sim_disk STATIC disk.c)
target_link_libraries(sim_disk base replication_sys)

add_library(sim_cluster OBJECT world.c node.c shards.c data.c watch.c net.c client.c log_client.c log_book.c kinds.c ledger.c agreement.c leaders.c traps.c planted.c filling.c fleeting.c controlled.c upgrade.c
    swarm/command.c swarm/cluster.c swarm/plan.c swarm/faults.c swarm/bit_flips.c swarm/wipes.c swarm/health.c swarm/history.c
    swarm/copies.c swarm/witness.c swarm/zones.c swarm/config_files.c swarm/membership.c swarm/forced_recovery.c)
target_link_libraries(sim_cluster sim_disk node_protocols_stream node_runtime_engine replication_link node_protocols_amqp_session node_protocols_amqp_codec node_cluster_meta node_queue_machine replication_group replication_cluster router base)

add_library(sim_swarm OBJECT swarm/clients.c swarm/connection.c swarm/wire.c swarm/publisher.c swarm/consumer.c
    swarm/operator.c swarm/mover.c swarm/history_print.c swarm/model.c swarm/model_loss.c swarm/model_origin.c swarm/model_order.c
    swarm/inspector.c swarm/model_trace.c swarm/model_dispatch.c swarm/stomp_gateway.c swarm/amqp10_gateway.c
    swarm/amqp10_message.c mqtt/device.c mqtt/fleet.c mqtt/leftovers.c mqtt/model_deliveries.c
    mqtt/model_retained.c mqtt/model_sessions.c mqtt/packets.c mqtt/socket.c mqtt/traffic.c mqtt/transcript.c)
target_link_libraries(sim_swarm sim_cluster node_protocols_stomp node_protocols_amqp10_session node_protocols_mqtt_session)

add_executable(warren-sim main.c swarm/run.c)
target_link_libraries(warren-sim sim_swarm sim_cluster)

file(GLOB pair_sim_sources CONFIGURE_DEPENDS pair/*.c)
add_executable(warren-pair-sim ${pair_sim_sources})
target_link_libraries(warren-pair-sim sim_swarm sim_cluster)

# The shipped links, without the node/runtime/shard that their library depends on: links/host.c takes its place.
file(GLOB link_sim_sources CONFIGURE_DEPENDS links/*.c ${PROJECT_SOURCE_DIR}/node/sites/links/runner/*.c)
add_executable(warren-link-sim ${link_sim_sources})
target_link_libraries(warren-link-sim sim_cluster node_sites_links_shovel node_sites_links_federation node_protocols_amqp10_session node_runtime_net config)
foreach(call socket socketpair connect send recv setsockopt getsockopt ioctl close clock_gettime nanosleep) # links/syscalls.c
    target_link_options(warren-link-sim PRIVATE LINKER:--wrap=${call})
endforeach()

add_test(NAME sim/swarm-short COMMAND warren-sim --swarm --seeds 1-100)
add_test(NAME sim/swarm COMMAND warren-sim --swarm --seeds 101-200)
add_test(NAME sim/witness COMMAND warren-sim --swarm --witness --seeds 201-280)
add_test(NAME sim/stomp COMMAND warren-sim --swarm --stomp --seeds 301-325)
add_test(NAME sim/amqp10 COMMAND warren-sim --swarm --amqp10 --seeds 401-430)
add_test(NAME sim/pair-amqp10 COMMAND warren-pair-sim --amqp10 --seeds 1-4)
add_test(NAME sim/mqtt COMMAND warren-sim --swarm --mqtt --seeds 1-30)
add_test(NAME sim/pair-mqtt COMMAND warren-pair-sim --mqtt --seeds 1-4)
add_test(NAME sim/wipes COMMAND warren-sim --swarm --seeds 1-8 --wipes 20)
add_test(NAME sim/wipes-1000 COMMAND warren-sim --swarm --seeds 6-6 --wipes 1000)
set_tests_properties(sim/witness sim/stomp sim/amqp10 sim/pair-amqp10 sim/mqtt sim/pair-mqtt sim/wipes sim/wipes-1000 PROPERTIES LABELS sim TIMEOUT 900)
add_test(NAME sim/links-short COMMAND warren-link-sim --seeds 1-40)
add_test(NAME sim/links COMMAND warren-link-sim --seeds 41-100)
add_test(NAME sim/pair COMMAND warren-pair-sim --seeds 1-25)
# A queue is created after its deletion.
add_test(NAME sim/late-queue COMMAND warren-sim --swarm --witness --seeds 66132-66132)
# A new witness fails before its first handshake.
add_test(NAME sim/new-witness COMMAND warren-sim --swarm --witness --seeds 74598-74598 --run 40000)
set_tests_properties(sim/late-queue sim/new-witness PROPERTIES LABELS sim TIMEOUT 900)
add_test(NAME sim/reverts-apply COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/reverts --check)
set_tests_properties(sim/swarm-short sim/swarm sim/links-short sim/links sim/pair sim/reverts-apply PROPERTIES LABELS sim TIMEOUT 900)

add_test(NAME sim/seeds COMMAND warren-sim --seeds 1-250)
set_tests_properties(sim/seeds PROPERTIES LABELS sim TIMEOUT 900)
add_test(NAME sim/shards COMMAND warren-sim --seeds 1-100 --shards 3)
add_test(NAME sim/shards-change COMMAND warren-sim --seeds 1-100 --shards 0)
add_test(NAME sim/shards-membership COMMAND warren-sim --seeds 1-40 --shards 3 --membership)
add_test(NAME sim/shards-replicas COMMAND warren-sim --seeds 1-40 --shards 3 --replicas)
add_test(NAME sim/shards-features COMMAND warren-sim --seeds 1-60 --shards 3 --features)
set_tests_properties(sim/shards sim/shards-change sim/shards-membership sim/shards-replicas sim/shards-features PROPERTIES LABELS sim TIMEOUT 900)
add_test(NAME sim/membership COMMAND warren-sim --seeds 1-100 --membership)
set_tests_properties(sim/membership PROPERTIES LABELS sim TIMEOUT 900)
add_test(NAME sim/replicas COMMAND warren-sim --seeds 1-80 --replicas)
set_tests_properties(sim/replicas PROPERTIES LABELS sim TIMEOUT 900)
add_test(NAME sim/features COMMAND warren-sim --seeds 1-150 --features)
add_test(NAME sim/features-calm COMMAND warren-sim --seeds 1-20 --features --calm)
# Seed 1 has a leader that has dropped a run of its checkpoint, and can commit only once a follower has that checkpoint.
add_test(NAME sim/features-membership COMMAND warren-sim --seeds 1-50 --features --membership)
set_tests_properties(sim/features sim/features-calm sim/features-membership PROPERTIES LABELS sim TIMEOUT 900)
# Log queues: publishers with references, readers that come back, retention by size, age and policies.
add_test(NAME sim/logs COMMAND warren-sim --seeds 1-60 --logs)
add_test(NAME sim/logs-calm COMMAND warren-sim --seeds 1-10 --logs --calm)
add_test(NAME sim/logs-membership COMMAND warren-sim --seeds 1-40 --logs --membership)
add_test(NAME sim/logs-shards COMMAND warren-sim --seeds 1-20 --logs --shards 3)
set_tests_properties(sim/logs sim/logs-calm sim/logs-membership sim/logs-shards PROPERTIES LABELS sim TIMEOUT 900)
foreach(bug forget-references skip-on-return skip-sync)
    add_test(NAME sim/finds-${bug}-in-logs COMMAND warren-sim --seeds 1-60 --logs --bug ${bug})
    set_tests_properties(sim/finds-${bug}-in-logs PROPERTIES LABELS sim TIMEOUT 900)
endforeach()
# Clients that have more under way than links hold: no link is cut for it, and no client closed.
add_test(NAME sim/pressure COMMAND warren-sim --seeds 1-20 --run 6000 --pressure)
add_test(NAME sim/pressure-calm COMMAND warren-sim --seeds 1-20 --run 6000 --pressure --calm)
add_test(NAME sim/pressure-membership COMMAND warren-sim --seeds 1-12 --run 6000 --pressure --membership)
add_test(NAME sim/finds-flood COMMAND warren-sim --seeds 1-20 --run 6000 --pressure --calm --bug flood)
set_tests_properties(sim/pressure sim/pressure-calm sim/pressure-membership sim/finds-flood PROPERTIES LABELS sim TIMEOUT 900)
add_test(NAME sim/slow-lines COMMAND warren-sim --seeds 1-100 --slow-lines)
add_test(NAME sim/slow-lines-calm COMMAND warren-sim --seeds 1-20 --run 30000 --slow-lines --calm)
add_test(NAME sim/finds-slow-heartbeats COMMAND warren-sim --seeds 1-40 --run 30000 --slow-lines --calm --bug slow-heartbeats)
set_tests_properties(sim/slow-lines sim/slow-lines-calm sim/finds-slow-heartbeats PROPERTIES LABELS sim TIMEOUT 900)
# Disks that fill: all three, or a short one alone; with --calm nothing else happens.
add_test(NAME sim/full-disks COMMAND warren-sim --seeds 1-40 --full-disks)
add_test(NAME sim/full-disks-calm COMMAND warren-sim --seeds 1-40 --full-disks --calm)
add_test(NAME sim/full-disks-shards COMMAND warren-sim --seeds 1-25 --full-disks --shards 3)
set_tests_properties(sim/full-disks sim/full-disks-calm sim/full-disks-shards PROPERTIES LABELS sim TIMEOUT 900)
# A disk that fills while its node gets checkpoints.
foreach(seed 277 533)
  add_test(NAME sim/full-disks-${seed} COMMAND warren-sim --seeds ${seed}-${seed} --full-disks)
  set_tests_properties(sim/full-disks-${seed} PROPERTIES LABELS sim TIMEOUT 900)
endforeach()
add_test(NAME sim/slow-disks COMMAND warren-sim --seeds 1-100 --slow-disks)
add_test(NAME sim/bad-syncs COMMAND warren-sim --seeds 1-40 --bad-syncs --logs)
set_tests_properties(sim/slow-disks sim/bad-syncs PROPERTIES LABELS sim TIMEOUT 900)
# What is broken on purpose must be found.
foreach(bug forget-log confirm-before-sync skip-sync skip-resend drop-acks send-before-vote trust-cache)
    add_test(NAME sim/finds-${bug} COMMAND warren-sim --seeds 1-1500 --bug ${bug})
    set_tests_properties(sim/finds-${bug} PROPERTIES LABELS sim TIMEOUT 900)
endforeach()
# Few seeds have a copy that was put back and a message that only its node had: from here on one comes soon.
add_test(NAME sim/finds-accept-copies COMMAND warren-sim --seeds 250-1500 --bug accept-copies)
set_tests_properties(sim/finds-accept-copies PROPERTIES LABELS sim TIMEOUT 900)
foreach(kind dedup delayed single rejected retry half group)
    add_test(NAME sim/finds-ignore-${kind} COMMAND warren-sim --seeds 1-200 --features --bug ignore-${kind})
    set_tests_properties(sim/finds-ignore-${kind} PROPERTIES LABELS sim TIMEOUT 900)
endforeach()
add_test(NAME sim/finds-wall-clock COMMAND warren-sim --seeds 1-200 --features --bug wall-clock)
set_tests_properties(sim/finds-wall-clock PROPERTIES LABELS sim TIMEOUT 900)
foreach(kind priority timeout) # while things break nobody can say how late is too late
    add_test(NAME sim/finds-ignore-${kind} COMMAND warren-sim --seeds 1-200 --features --calm --bug ignore-${kind})
    set_tests_properties(sim/finds-ignore-${kind} PROPERTIES LABELS sim TIMEOUT 900)
endforeach()
# Courses to the faults of the Raft library that chance hardly ever meets, with the repair and without.
foreach(trap_and_repair lost-answers:2 old-disk:3 old-term:5)
    string(REPLACE ":" ";" both ${trap_and_repair})
    list(GET both 0 trap)
    list(GET both 1 repair)
    add_test(NAME sim/trap-${trap} COMMAND warren-sim --seeds 1-15 --run 20000 --trap ${trap})
    add_test(NAME sim/finds-repair-${repair} COMMAND warren-sim --seeds 1-40 --run 20000 --trap ${trap} --bug repair-${repair})
    set_tests_properties(sim/trap-${trap} sim/finds-repair-${repair} PROPERTIES LABELS sim TIMEOUT 900)
endforeach()
add_test(NAME sim/finds-repair-8 COMMAND warren-sim --seeds 1-40 --bug repair-8)
set_tests_properties(sim/finds-repair-8 PROPERTIES LABELS sim TIMEOUT 900)
add_test(NAME sim/finds-repair-12 COMMAND warren-sim --seeds 100-400 --run 6000 --pressure --membership --bug repair-12)
set_tests_properties(sim/finds-repair-12 PROPERTIES LABELS sim TIMEOUT 900)
foreach(repair 4 9 11)
    add_test(NAME sim/finds-repair-${repair} COMMAND warren-sim --seeds 1-400 --run 20000 --membership --bug repair-${repair})
    set_tests_properties(sim/finds-repair-${repair} PROPERTIES LABELS sim TIMEOUT 900)
endforeach()
set_tests_properties(sim/finds-repair-12 PROPERTIES COST 100) # the longest begins first
