/* The keys of disk space, memory, the write-ahead log and scrubbing. */
{"disk_free_limit.absolute", KEY_INTEGER, AT(disk_free_limit), "100MiB", 0, INT64_C(1) << 50,
 "The free disk space below which the node raises the disk alarm, in bytes, or 0 for no alarm. The default is at least "
 "one WAL file per shard.",
 .section = "Disk and memory"},
{"disk_free_limit.relative", KEY_DECIMAL, AT(disk_free_relative), "0", 0, 100,
 "The free disk space threshold as a multiple of total memory, from 0 to 100. With 0, disk_free_limit.absolute "
 "applies.",
 .example = "1.5"},
{"vm_memory_high_watermark.absolute", KEY_INTEGER, AT(memory_high_watermark), "0", 0, INT64_C(1) << 50,
 "The resident memory above which the node raises the memory alarm, in bytes. With 0, the relative threshold applies."},
{"vm_memory_high_watermark.relative", KEY_DECIMAL, AT(memory_relative), "0.6", 0, 1,
 "That threshold as a fraction of total memory; 0 disables it. If both are set, the later file wins, and within "
 "one file this key."},
{"total_memory_available_override_value", KEY_INTEGER, AT(memory_total), "0", 0, INT64_C(1) << 50,
 "The total memory for relative thresholds, in bytes. 0 means the physical memory, or the cgroup's limit if that "
 "is lower."},
{"wal.file_size", KEY_INTEGER, AT(wal_file_size), "64MiB", 1 << 20, 1 << 30,
 "The size of one write-ahead log (WAL) file, in bytes. A node with several shards uses smaller files."},
{"wal.size", KEY_INTEGER, AT(wal_size), "384MiB", 4 << 20, INT64_C(1) << 40,
 "The size of the WAL, in bytes, above which all Raft groups write checkpoints. Files kept for reuse can briefly "
 "double it."},
{"wal.cache_size", KEY_INTEGER, AT(wal_cache_size), "16MiB", 1 << 20, 1 << 30,
 "The memory that caches WAL entries for followers, in bytes."},
{"checkpoint.log_bytes", KEY_INTEGER, AT(checkpoint_log_bytes), "32MiB", 1 << 16, INT64_C(1) << 40,
 "The amount of WAL data, in bytes, above which a Raft group writes a checkpoint."},
{"scrub.interval_ms", KEY_INTEGER, AT(scrub_interval_ms), "604800000", 0, 31536000000,
 "How often the node reads all its data to find damage, in milliseconds. With 0, only `warrenctl scrub` does so."},
{"scrub.rate", KEY_INTEGER, AT(scrub_rate), "8MiB", 1 << 16, INT64_C(1) << 40,
 "The most that scrubbing reads, in bytes per second."},
{"scrub.compare_interval_ms", KEY_INTEGER, AT(scrub_compare_interval_ms), "3600000", 0, 31536000000,
 "How often replicas compare their state, in milliseconds. With 0, only `warrenctl scrub` does so."},
