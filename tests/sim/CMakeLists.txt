# Whole clusters in one thread. sim_disk is shared with unit tests of what writes files.
add_library(sim_disk STATIC disk.c)
target_link_libraries(sim_disk base replication_sys)

# Runs seeds, and counts exceptions. The program defines swarm_run().
add_library(sim_command STATIC exceptions.c swarm/command.c)
target_link_libraries(sim_command replication_group)

add_library(sim_cluster OBJECT world.c node.c shards.c data.c watch.c net.c client.c log_client.c log_book.c kinds.c ledger.c agreement.c leaders.c traps.c planted.c filling.c fleeting.c controlled.c upgrade.c
    swarm/catch_up.c swarm/cluster.c swarm/plan.c swarm/faults.c swarm/bit_flips.c swarm/wipes.c swarm/health.c swarm/history.c
    swarm/copies.c swarm/witness.c swarm/zones.c swarm/config_files.c swarm/membership.c swarm/forced_recovery.c swarm/snapshots.c
    swarm/late_snapshot.c swarm/addresses.c swarm/recreation.c swarm/limits.c swarm/fair.c swarm/selectors.c swarm/loans.c
    swarm/handovers.c swarm/shortage.c mechanisms.c invariants/group.c invariants/log.c invariants/ports.c invariants/store.c)
target_link_libraries(sim_cluster sim_command sim_disk node_protocols_stream node_runtime_engine replication_link node_protocols_amqp_session node_formats_amqp node_queue_meta node_queue_machine replication_group replication_cluster router base)

add_library(sim_swarm OBJECT swarm/clients.c swarm/connection.c swarm/wire.c swarm/publisher.c swarm/consumer.c swarm/discards.c
    swarm/operator.c swarm/mover.c swarm/parking.c
    swarm/history_print.c swarm/model.c swarm/model_loss.c swarm/model_origin.c swarm/model_order.c swarm/model_dead_letters.c
    swarm/inspector.c swarm/model_trace.c swarm/model_dispatch.c swarm/model_rate.c swarm/stomp_gateway.c swarm/amqp10_gateway.c
    swarm/model_fair.c swarm/amqp10_message.c swarm/temporary.c mqtt/device.c mqtt/fleet.c mqtt/leftovers.c mqtt/model_deliveries.c
    mqtt/model_order.c mqtt/model_retained.c mqtt/model_sessions.c mqtt/packets.c mqtt/socket.c mqtt/traffic.c mqtt/transcript.c
    swarm/cancellations.c swarm/schedules.c swarm/jms.c swarm/retry_loop.c swarm/socket.c swarm/transfers.c swarm/wide.c
    kafka/auditor.c kafka/client.c kafka/member.c kafka/model_groups.c kafka/model_log.c kafka/producer.c
    kafka/amqp_publisher.c kafka/model_compaction.c kafka/reads.c kafka/records.c kafka/topic.c kafka/workload.c
    kafka/amqp_reader.c kafka/amqp_socket.c kafka/late_requests.c kafka/model_transactions.c kafka/transaction_auditor.c
    kafka/member_heartbeats.c kafka/member_owners.c kafka/transactor.c kafka/transactor_requests.c)
target_link_libraries(sim_swarm sim_cluster node_protocols_stomp node_protocols_amqp10_session node_protocols_mqtt_session
    node_protocols_kafka_session)

add_executable(warren-sim main.c bug_search.c swarm/quota.c swarm/run.c swarm/scenarios.c)
target_sources(warren-sim PRIVATE swarm/full_rebuild.c swarm/held_queue.c swarm/reverts.c swarm/reverts_disk.c swarm/service.c
    swarm/sick_node.c swarm/new_bindings.c)
target_link_libraries(warren-sim sim_swarm sim_cluster)

# The shipped salvage, without its parts that need node/runtime/shard.
set(salvage_sources aborts.c commands.c dead_letters.c evidence.c files.c fingerprint.c groups.c half.c kafka.c log.c mqtt.c)
list(TRANSFORM salvage_sources PREPEND ${PROJECT_SOURCE_DIR}/node/runtime/recovery/salvage_)
target_sources(warren-sim PRIVATE swarm/salvage.c swarm/salvage_expectations.c ${salvage_sources})
target_link_libraries(warren-sim node_formats_json)

file(GLOB pair_sim_sources CONFIGURE_DEPENDS pair/*.c)
add_executable(warren-pair-sim ${pair_sim_sources})
target_link_libraries(warren-pair-sim sim_swarm sim_cluster node_sites_archive_replay node_sites_site_link)

# The shipped links, without the node/runtime/shard that their library depends on: links/host.c takes its place.
file(GLOB link_sim_sources CONFIGURE_DEPENDS links/*.c ${PROJECT_SOURCE_DIR}/node/runtime/link_runner/*.c)
add_executable(warren-link-sim ${link_sim_sources})
target_link_libraries(warren-link-sim sim_cluster node_sites_links_shovel node_sites_links_federation node_protocols_amqp10_session node_system_net config)
foreach(call socket socketpair connect send recv setsockopt getsockopt ioctl close clock_gettime nanosleep) # links/syscalls.c
    target_link_options(warren-link-sim PRIVATE LINKER:--wrap=${call})
endforeach()

add_custom_target(simulators DEPENDS warren-sim warren-pair-sim warren-link-sim)

# sim_seeds(NAME FIRST LAST LAST_LONG PROGRAM OPTION...): the two stages share the seeds FIRST to LAST, and the long run has the rest.
# The first stage gets a fifth of them, and at least one. Only the others get the options after MANY_SEEDS.
function(sim_seeds name first last last_long)
    cmake_parse_arguments(arg "" "" MANY_SEEDS ${ARGN})
    set(command ${arg_UNPARSED_ARGUMENTS})
    math(EXPR first_long "${last} + 1")
    math(EXPR last_default "${first} + (${last} - ${first}) / 5")
    math(EXPR first_extended "${last_default} + 1")
    warren_test(sim/${name} ${command} --seeds ${first}-${last_default})
    warren_test(sim/${name}-extended ${command} ${arg_MANY_SEEDS} --seeds ${first_extended}-${last})
    warren_test(sim/${name}-long ${command} ${arg_MANY_SEEDS} --seeds ${first_long}-${last_long} ONLY_IN long)
endfunction()

sim_seeds(swarm 1 100 200 warren-sim --swarm MANY_SEEDS --reach)
sim_seeds(witness 201 240 280 warren-sim --swarm --witness)
sim_seeds(stomp 301 312 325 warren-sim --swarm --stomp)
sim_seeds(amqp10 401 415 430 warren-sim --swarm --amqp10)
sim_seeds(pair-amqp10 1 2 4 warren-pair-sim --amqp10)
sim_seeds(mqtt 1 15 30 warren-sim --swarm --mqtt)
sim_seeds(pair-mqtt 1 2 4 warren-pair-sim --mqtt)
sim_seeds(kafka 1 10 100 warren-sim --swarm --kafka)
sim_seeds(pair-kafka 1 2 20 warren-pair-sim --kafka)
sim_seeds(transactions 1 8 100 warren-sim --swarm --transactions)
sim_seeds(pair-transactions 1 2 20 warren-pair-sim --transactions)
sim_seeds(queue-moves 11 20 100 warren-sim --swarm --queue-moves)
sim_seeds(wipes 1 4 8 warren-sim --swarm --wipes 20)
sim_seeds(links 1 50 100 warren-link-sim)
sim_seeds(pair 1 12 25 warren-pair-sim)
warren_test(sim/pair-switchover-extended warren-pair-sim --seeds 75-75) # One is called off, and a restore crosses one.
warren_test(sim/pair-routine-extended warren-pair-sim --seeds 18-18) # Many switchovers leave no gap in the archive.
sim_seeds(seeds 1 50 250 warren-sim)
sim_seeds(shards 1 20 100 warren-sim --shards 3)
sim_seeds(shards-change 1 20 100 warren-sim --shards 0)
sim_seeds(shards-membership 1 8 40 warren-sim --shards 3 --membership)
sim_seeds(shards-replicas 1 8 40 warren-sim --shards 3 --replicas --settle 80000) # Replicas move one at a time.
sim_seeds(shards-features 1 12 60 warren-sim --shards 3 --features)
sim_seeds(membership 1 20 100 warren-sim --membership)
sim_seeds(replicas 1 16 80 warren-sim --replicas --settle 80000) # Replicas move one at a time.
sim_seeds(features 1 30 150 warren-sim --features)
sim_seeds(features-calm 1 4 20 warren-sim --features --calm)
sim_seeds(features-membership 1 10 50 warren-sim --features --membership)
sim_seeds(logs 1 12 60 warren-sim --logs)
sim_seeds(logs-calm 1 2 10 warren-sim --logs --calm)
sim_seeds(logs-membership 1 8 40 warren-sim --logs --membership)
sim_seeds(logs-shards 1 4 20 warren-sim --logs --shards 3)
sim_seeds(pressure 1 4 20 warren-sim --run 6000 --pressure)
sim_seeds(pressure-calm 1 4 20 warren-sim --run 6000 --pressure --calm)
sim_seeds(pressure-membership 1 2 12 warren-sim --run 6000 --pressure --membership)
sim_seeds(slow-lines 1 20 100 warren-sim --slow-lines)
sim_seeds(slow-lines-calm 1 4 20 warren-sim --run 30000 --slow-lines --calm)
sim_seeds(full-disks 1 8 40 warren-sim --full-disks)
sim_seeds(full-disks-calm 1 8 40 warren-sim --full-disks --calm)
sim_seeds(full-disks-shards 1 5 25 warren-sim --full-disks --shards 3)
sim_seeds(full-disks-logs 1 3 6 warren-sim --full-disks --logs)
sim_seeds(slow-disks 1 20 100 warren-sim --slow-disks)
sim_seeds(bad-syncs 1 8 40 warren-sim --bad-syncs --logs)
foreach(trap lost-answers old-disk old-term second-vote)
    sim_seeds(trap-${trap} 1 4 15 warren-sim --run 20000 --trap ${trap})
endforeach()
foreach(scenario rebuild-in-pieces late-queue late-half-message new-witness last-leaver drained-pair old-move late-forget
        stream-after-force held-queue full-rebuild outdated-copy)
    sim_seeds(${scenario} 1 3 20 warren-sim --swarm --scenario ${scenario} --run 1000)
endforeach()
sim_seeds(upgrade 1 20 100 warren-sim --swarm --scenario upgrade)
sim_seeds(rejections 1 5 100 warren-sim --swarm --scenario rejections)
sim_seeds(cancellations 1 6 100 warren-sim --swarm --scenario cancellations --run 1000)
sim_seeds(jms 1 5 100 warren-sim --swarm --scenario jms --run 1000)
sim_seeds(snapshots 1 10 100 warren-sim --swarm --scenario snapshots --run 1000)
sim_seeds(salvage 1 20 100 warren-sim --swarm --scenario salvage --run 1000)
foreach(seed 277 533)
    warren_test(sim/full-disks-${seed} warren-sim --seeds ${seed}-${seed} --full-disks)
endforeach()
# The leader's checkpoint does not fit on a returning node, and the queues have been emptied since.
warren_test(sim/full-disks-1003 warren-sim --seeds 1003-1003 --run 30000 --shards 1 --full-disks)
# A forwarded message is damaged while a replica needs a checkpoint. The operator must not need a copy of the file.
warren_test(sim/discard-with-lagging-replica warren-sim --swarm --kafka --seeds 1806124690-1806124690)
# A damaged record belongs to three queues of a fan-out, and the operator discards it from each.
warren_test(sim/discard-of-shared-record warren-sim --swarm --kafka --seeds 1798874848-1798874848 --run 12000)
warren_test(sim/wipes-1000 warren-sim --swarm --seeds 6-6 --wipes 1000 ONLY_IN long)
warren_test(sim/swarm-emulated warren-sim --swarm --seeds 1-5 ONLY_IN emulated) # The build for arm64 runs this under QEMU.
warren_test(sim/exceptions ${CMAKE_CURRENT_SOURCE_DIR}/exceptions.py)
warren_test(sim/reverts-apply ${CMAKE_CURRENT_SOURCE_DIR}/reverts --check)

# sim_finds(NAME FINDING OPTION...): with the planted fault NAME, some seed must have a finding that matches the expression.
function(sim_finds name finding)
    string(REGEX REPLACE "-in-logs$" "" bug ${name})
    warren_test(sim/finds-${name} warren-sim --bug ${bug} --expect "${finding}" ${ARGN})
endfunction()

set(lost_write "does not start: .*write-ahead log.*(was durable|had written more)")
set(lost_entry "entry [0-9]+ differs on nodes|confirmed and never delivered|twice without the redelivered flag")
set(stalled_replica "no rest .* not the same, on every replica")
sim_finds(forget-references-in-logs "and the log knows of" --seeds 1-60 --logs)
sim_finds(skip-on-return-in-logs "wants [0-9]+ and gets" --seeds 1-60 --logs)
sim_finds(skip-sync-in-logs "${lost_write}" --seeds 1-60 --logs)
sim_finds(flood "more waits on the link" --seeds 1-20 --run 6000 --pressure --calm)
sim_finds(slow-heartbeats "got a leader, though nothing broke" --seeds 1-40 --run 30000 --slow-lines --calm)
sim_finds(forget-log "${lost_entry}" --seeds 1-1500)
sim_finds(confirm-before-sync "${lost_entry}" --seeds 1-1500)
sim_finds(skip-sync "${lost_write}" --seeds 1-1500)
sim_finds(skip-resend "a publisher waits for confirms" --seeds 1-1500)
sim_finds(drop-acks "came back after its ack" --seeds 1-1500)
sim_finds(trust-cache "${lost_write}" --seeds 1-1500)
sim_finds(ignore-dedup "was delivered twice" --seeds 1-200 --features)
sim_finds(ignore-delayed "came before its time" --seeds 1-200 --features)
sim_finds(ignore-single "is active again after another" --seeds 1-200 --features)
sim_finds(ignore-rejected "never came as a dead letter" --seeds 1-200 --features)
sim_finds(ignore-retry "came again at once" --seeds 1-200 --features)
sim_finds(ignore-half "was rolled back, and came|before its transaction was over" --seeds 1-200 --features)
sim_finds(ignore-group "came after number|while another consumer held" --seeds 1-200 --features)
sim_finds(wall-clock "came before its time|confirmed and never delivered" --seeds 1-200 --features)
sim_finds(ignore-priority "of priority [0-9]+ came before" --seeds 1-200 --features --calm)
sim_finds(ignore-timeout "could be held for" --seeds 1-200 --features --calm)
sim_finds(repair-2 "accuses a member wrongly" --seeds 1-40 --run 20000 --trap lost-answers)
sim_finds(repair-3 "does not catch up|${stalled_replica}" --seeds 1-40 --run 20000 --trap old-disk)
sim_finds(repair-5 "nobody leads" --seeds 1-40 --run 20000 --trap old-term)
sim_finds(send-before-vote "as leader, others" --seeds 1-100 --run 20000 --trap second-vote)
sim_finds(repair-8 "as leader, others" --seeds 1-40)
sim_finds(repair-11 "counts majorities by another configuration" --seeds 1-400 --run 20000 --membership)
# At most about one seed in a hundred shows these faults.
sim_finds(accept-copies "${lost_entry}|was published to|${stalled_replica}" --seeds 1-1500 ONLY_IN long)
sim_finds(repair-12 "${stalled_replica}" --seeds 1-1500 --run 6000 --pressure --membership ONLY_IN long)
sim_finds(repair-4 "${stalled_replica}" --seeds 1-1500 --run 20000 --membership ONLY_IN long)
sim_finds(repair-9 "a publisher waits for confirms" --seeds 1-1500 --run 20000 --membership ONLY_IN long)

add_subdirectory(memory)
add_subdirectory(values)
