// Peers measures Ringcore against its speed goals, each a ratio within one run. `make bench NAME=peers` runs it.
// It needs Linux.
//
//	peers --ringcore bin/ringcore --rows put,get
//	peers --ringcore bin/ringcore --fastpaths all      each fast path on against off; `make bench NAME=fastpaths`
//	peers serve etcd --node 1 --ports 4001,4002,…      a peer's server, started by the above
//
// # Rows
//
// docs/maintainers/benchmarks.md describes the published rows: put, get, resp and raft. Large data sets are written as
// compact files into stopped nodes; aged files would do worse. A stall of the host's disk can change the rows large,
// reboot and join severalfold.
//
//   - partitions: 256 callers use 1,024 partitions, and then 64. With 1,024, writes no longer share messages and log
//     appends, and a partition's state leaves the CPU caches between requests.
//   - large: One node serves 2,000 small gets/s, while another caller of the same client gets or puts values of 1 MiB.
//   - growth, memory: One node has ten million records and 64 callers. CPU includes flushes, and memory excludes the
//     page cache.
//   - disk: With the same records, a cgroup limits Ringcore and bbolt each to a quarter of bbolt's file, including page
//     cache. Ringcore is reached over TCP. The zipf loads warm up for 30 s.
//   - slow: One of five nodes alternately freezes for 300 ms and runs for 100 ms, under 2,000 operations a second, half
//     of them puts. The measurements without the fault come first, so the ratio depends on the warm-up.
//   - settle: Three empty nodes form a cluster, timed from the first one's start. 1,024 partitions settle sooner than
//     64, because so many unused ones are assigned without transfers.
//   - reboot: One of three nodes with ten million records is killed, and starts after 40 s with an empty page cache.
//     The load is 3,000 operations a second, half of them puts. The reference reads that node's files.
//   - resize: The same data and load go from 64 to 128 partitions. Latency counts from when an operation was due, and
//     may reach 2 s.
//   - join, replace: A fourth node joins, or replaces a lost one, with an empty page cache. Values have 850 bytes, and
//     the load is a fifth of the maximum, half of it puts. The reference copies the new node's files, with fsync, under
//     the same load. Load and transfer saturate two cores, so even that copy raises the p99 severalfold.
//   - bulk: "kv import", "restore" and "redis-cli --pipe" overwrite 200,000 records. The time includes starting the
//     program and verifying the backup. An export asks each partition, however small the bucket is.
package main
