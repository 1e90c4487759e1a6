package operators

import (
	"bufio"
	"fmt"
	"iter"
	"math"
	"strconv"
)

// A metric is one row in the output of the "mntr" command. Its value is an int64, a float64 or a
// string.
type metric struct {
	name  string
	value any
}

// mntrRows yields the rows of the "mntr" command, in the same order as Apache ZooKeeper.
func mntrRows(r *Report) iter.Seq[metric] {
	return func(yield func(metric) bool) {
		for _, g := range gaugesOf(r) {
			if v := g.value(r); v != nil && !yield(metric{g.name, v}) {
				return
			}
		}
		for _, name := range counters {
			if r.measured(name) && !yield(metric{name, counter(r, name)}) {
				return
			}
		}
		for i, names := range [][]string{basicSummaries, summaries} {
			for _, name := range names {
				if r.measured(name) && !yieldSummary(yield, name, summary(r, name), i > 0) {
					return
				}
			}
		}
	}
}

func writeMonitor(b *bufio.Writer, r *Report) {
	for m := range mntrRows(r) {
		if x, ok := m.value.(float64); ok {
			m.value = decimal(x)
		}
		fmt.Fprintf(b, "zk_%s\t%v\n", m.name, m.value)
	}
}

// percentiles lists the quantiles that mntr reports, with their name prefixes.
var percentiles = []struct {
	name string
	part float64
}{{"p50", 0.5}, {"p95", 0.95}, {"p99", 0.99}, {"p999", 0.999}}

func yieldSummary(yield func(metric) bool, name string, s Summary, quantiles bool) bool {
	ok := yield(metric{"avg_" + name, math.Round(s.Avg()*1e4) / 1e4}) &&
		yield(metric{"min_" + name, roundMillis(s.Min)}) &&
		yield(metric{"max_" + name, roundMillis(s.Max)}) &&
		yield(metric{"cnt_" + name, roundMillis(s.Count)}) &&
		yield(metric{"sum_" + name, roundMillis(s.Sum)})
	for i := 0; ok && quantiles && i < len(percentiles); i++ {
		ok = yield(metric{percentiles[i].name + "_" + name, roundMillis(s.At(percentiles[i].part))})
	}
	return ok
}

func counter(r *Report, name string) int64 {
	switch name {
	case "bytes_received_count":
		return r.BytesIn
	case "response_bytes":
		return r.BytesOut
	case "watch_bytes":
		return r.WatchBytes
	}
	if q := r.Quorum; q != nil {
		switch name {
		case "proposal_count", "commit_count":
			return q.ProposalCount
		case "learner_proposal_received_count", "learner_commit_received_count":
			return q.AckedCount
		case "looking_count":
			return int64(q.NoLeader.Count)
		}
	}
	return r.Counters[name]
}

func summary(r *Report, name string) Summary {
	switch name {
	case "readlatency":
		return r.ReadLatency
	case "updatelatency":
		return r.UpdateDelay
	case "election_time", "unavailable_time", "leader_unavailable_time":
		if r.Quorum != nil {
			return r.Quorum.NoLeader
		}
	}
	return r.Summaries[name]
}

// A gauge is a metric with a single value. Its value function returns nil if the value is unknown.
type gauge struct {
	name  string
	value func(*Report) any
}

func zero(*Report) any { return int64(0) }

func fileCount(n int64) any {
	if n < 0 {
		return nil
	}
	return n
}

var gauges = []gauge{
	{"version", func(r *Report) any { return r.Version }},
	{"server_state", func(r *Report) any { return r.Mode }},
	{"ephemerals_count", func(r *Report) any { return int64(r.Ephemerals) }},
	{"num_alive_connections", func(r *Report) any { return int64(r.Open) }},
	{"avg_latency", func(r *Report) any { return math.Round(r.Latency.Avg()*1e4) / 1e4 }},
	{"outstanding_requests", func(r *Report) any { return int64(r.Outstanding) }},
	{"znode_count", func(r *Report) any { return int64(r.Znodes) }},
	{"global_sessions", func(r *Report) any { return int64(r.Alive) }},
	{"non_mtls_remote_conn_count", zero},
	{"last_client_response_size", func(r *Report) any { return r.LastOut }},
	{"packets_sent", func(r *Report) any { return r.Sent }},
	{"packets_received", func(r *Report) any { return r.Received }},
	{"max_client_response_size", func(r *Report) any { return r.MaxOut }},
	{"connection_drop_probability", func(*Report) any { return 0.0 }},
	{"watch_count", func(r *Report) any { return int64(r.WatchCount) }},
	{"auth_failed_count", func(r *Report) any { return r.Counters["auth_failed_count"] }},
	{"min_latency", func(r *Report) any { return roundMillis(r.Latency.Min) }},
	{"max_file_descriptor_count", func(r *Report) any { return fileCount(r.MaxFiles) }},
	{"approximate_data_size", func(r *Report) any { return r.DataBytes }},
	{"open_file_descriptor_count", func(r *Report) any { return fileCount(r.OpenFiles) }},
	{"local_sessions", zero},
	{"uptime", func(r *Report) any { return r.Uptime.Milliseconds() }},
	{"max_latency", func(r *Report) any { return roundMillis(r.Latency.Max) }},
	{"outstanding_tls_handshake", func(r *Report) any { return r.Counters["outstanding_tls_handshake"] }},
	{"min_client_response_size", func(r *Report) any { return r.MinOut }},
	{"non_mtls_local_conn_count", zero},
}

// unmeasured lists the metrics for work that this server performs but cannot measure in one place.
// They are omitted from the output, because reporting 0 would be wrong. The metrics
// read_per_namespace and write_per_namespace are omitted for another reason: they need a row for
// every top-level path that was ever requested, so their memory use is unbounded.
var unmeasured = map[string]bool{
	// Apache ZooKeeper times the log write of each request. This server writes requests in batches,
	// and the fsynctime metric reports the time per batch.
	"sync_process_time": true,

	// Apache ZooKeeper looks up a session's ephemeral znodes before it proposes closing the
	// session. This server has no such step: it looks them up while it applies the close.
	"close_session_prep_time": true,

	// In this server, closing a socket does not block, and often happens on the goroutine that
	// applies writes. Timing the close would take longer than the close itself.
	"socket_closing_time": true,
}

// The variables counters, basicSummaries and summaries list Apache ZooKeeper's metric names, in the
// order in which Apache ZooKeeper 3.8 prints them. The names that 3.9 adds come last.

var counters = []string{
	"proposal_count", "watch_bytes", "outstanding_changes_removed", "throttled_ops", "stale_requests_dropped",
	"large_requests_rejected", "insecure_admin_count", "connection_rejected", "cnxn_closed_without_zk_server_running",
	"sessionless_connections_expired", "looking_count", "dead_watchers_queued", "stale_requests", "connection_drop_count",
	"learner_proposal_received_count", "digest_mismatches_count", "dead_watchers_cleared", "response_packet_cache_hits",
	"bytes_received_count", "add_dead_watcher_stall_time", "request_throttle_wait_count",
	"requests_not_forwarded_to_commit_processor", "response_packet_cache_misses", "ensemble_auth_success",
	"prep_processor_request_queued", "learner_commit_received_count", "stale_replies", "connection_request_count", "response_bytes",
	"ensemble_auth_fail", "diff_count", "response_packet_get_children_cache_misses", "connection_revalidate_count",
	"quit_leading_due_to_disloyal_voter", "snap_count", "unrecoverable_error_count", "unsuccessful_handshake", "commit_count",
	"stale_sessions_expired", "response_packet_get_children_cache_hits", "sync_processor_request_queued",
	"outstanding_changes_queued", "request_commit_queued", "ensemble_auth_skip", "skip_learner_request_to_next_processor_count",
	"tls_handshake_exceeded", "revalidate_count",
	"snapshot_error_count", "snapshot_rate_limited_count", "restore_error_count", "restore_rate_limited_count",
}

// basicSummaries lists the summary metrics that have no quantiles.
var basicSummaries = []string{
	"socket_closing_time", "proposal_process_time", "leader_unavailable_time", "node_created_watch_count", "session_queues_drained",
	"write_commit_proc_req_queued", "connection_token_deficit", "read_commit_proc_req_queued", "node_deleted_watch_count",
	"startup_txns_load_time", "sync_processor_queue_size", "follower_sync_time", "prep_processor_queue_size", "fsynctime",
	"inflight_snap_count", "reads_issued_from_session_queue", "learner_request_processor_queue_size", "snapshottime",
	"unavailable_time", "startup_txns_loaded", "reads_after_write_in_session_queue", "requests_in_session_queue",
	"write_commit_proc_issued", "prep_process_time", "pending_session_queue_size",
	"time_waiting_empty_pool_in_commit_processor_read_ms", "commit_process_time", "dbinittime", "inflight_diff_count",
	"netty_queued_buffer_capacity", "election_time", "commit_commit_proc_req_queued", "sync_processor_batch_size",
	"node_children_watch_count", "write_batch_time_in_commit_processor", "read_commit_proc_issued",
	"concurrent_request_processing_in_commit_processor", "observer_sync_time", "node_changed_watch_count", "sync_process_time",
	"startup_snap_load_time", "restore_time",
}

var summaries = []string{
	"prep_processor_queue_time_ms", "jvm_pause_time_ms", "close_session_prep_time", "read_commitproc_time_ms", "updatelatency",
	"local_write_committed_time_ms", "request_throttle_queue_time_ms", "readlatency", "quorum_ack_latency",
	"om_commit_process_time_ms", "read_final_proc_time_ms", "commit_propagation_latency", "dead_watchers_cleaner_latency",
	"write_final_proc_time_ms", "proposal_ack_creation_latency", "proposal_latency", "om_proposal_process_time_ms",
	"sync_processor_queue_and_flush_time_ms", "propagation_latency", "server_write_committed_time_ms",
	"sync_processor_queue_time_ms", "sync_processor_queue_flush_time_ms", "write_commitproc_time_ms",
}

// isLeader reports whether the server is the leader of an ensemble.
func (r *Report) isLeader() bool { return r.Quorum != nil && r.Mode == "leader" }

// peerState returns Apache ZooKeeper's peer_state value for a server mode.
func peerState(mode string) string {
	switch mode {
	case "leader":
		return "leading - broadcast"
	case "observer":
		return "observing - broadcast"
	case "read-only":
		return "looking"
	}
	return "following - broadcast"
}

// Every member reports quorumGauges, and only the leader reports leaderGauges. Both are in Apache
// ZooKeeper's order.
var (
	quorumGauges = []gauge{
		{"quorum_size", func(r *Report) any { return int64(r.Quorum.Voters) }},
		{"peer_state", func(r *Report) any { return peerState(r.Mode) }},
	}
	leaderGauges = []gauge{
		{"min_proposal_size", func(r *Report) any { return r.Quorum.Proposals.Min }},
		{"max_proposal_size", func(r *Report) any { return r.Quorum.Proposals.Max }},
		{"last_proposal_size", func(r *Report) any { return r.Quorum.Proposals.Last }},
		{"synced_followers", func(r *Report) any { return r.Quorum.synced(isFollower) }},
		{"synced_non_voting_followers", func(r *Report) any { return r.Quorum.synced(isNonVoting) }},
		{"synced_observers", func(r *Report) any { return r.Quorum.synced(isObserver) }},
		{"learners", func(r *Report) any { return r.Quorum.synced(isLearner) }},
		{"pending_syncs", func(r *Report) any { return int64(r.Quorum.PendingSync) }},
		{"leader_uptime", func(r *Report) any { return r.Quorum.Uptime.Milliseconds() }},
	}
	// raftGauges lists mw's own gauges, which do not exist in Apache ZooKeeper.
	raftGauges = []gauge{
		{"raft_term", func(r *Report) any { return int64(r.Quorum.Term) }},
		{"raft_leader", func(r *Report) any { return int64(r.Quorum.Leader) }},
		{"raft_commit", func(r *Report) any { return int64(r.Quorum.Commit) }},
		{"raft_applied", func(r *Report) any { return int64(r.Quorum.Applied) }},
	}
)

// gaugesOf lists the gauges of a server, which depend on its role.
func gaugesOf(r *Report) []gauge {
	all := gauges
	if r.Quorum == nil {
		return all
	}
	all = append(all[:len(all):len(all)], quorumGauges...)
	if r.isLeader() {
		all = append(all, leaderGauges...)
	}
	all = append(all, raftGauges...)
	for _, m := range r.Quorum.Members {
		active := int64(0)
		if m.Active {
			active = 1
		}
		name := "member_" + strconv.Itoa(m.Number)
		all = append(all,
			gauge{name + "_active", func(*Report) any { return active }},
			gauge{name + "_lag", func(*Report) any { return int64(m.Lag) }})
	}
	return all
}

// unmeasuredInEnsemble lists metrics of Apache's replication protocol. This server replicates
// differently and does not measure them, so an ensemble omits them instead of reporting 0.
var unmeasuredInEnsemble = map[string]bool{
	"quorum_ack_latency": true, "proposal_latency": true, "proposal_ack_creation_latency": true, "commit_propagation_latency": true,
	"om_proposal_process_time_ms": true, "om_commit_process_time_ms": true, "proposal_process_time": true, "commit_process_time": true,
	"follower_sync_time": true, "observer_sync_time": true, "diff_count": true, "inflight_snap_count": true, "inflight_diff_count": true,
}

// measured reports whether the named metric is included in the output.
func (r *Report) measured(name string) bool {
	return !unmeasured[name] && (r.Quorum == nil || !unmeasuredInEnsemble[name])
}
