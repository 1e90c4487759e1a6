package operators

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// A command is an AdminServer command. See the ZooKeeper Administrator's Guide, "The AdminServer".
type command struct {
	name    string
	aliases []string // alternative names, including the four-letter word
	need    Need
	reset   func(Source)
	run     func(*Report) object

	// standaloneError is the error that the command returns on a standalone server. It is empty if
	// the command does not need an ensemble.
	standaloneError string

	always bool // the command also works while the server is not serving requests
}

var commands = []command{
	{name: "configuration", aliases: []string{"conf", "config"}, run: configuration},
	{name: "connection_stat_reset", aliases: []string{"crst"}, reset: Source.ResetConns, run: empty},
	{name: "connections", aliases: []string{"cons"}, need: NeedConns, run: connections},
	{name: "dirs", need: NeedSizes, run: dirs},
	{name: "dump", need: NeedSessions, run: dump},
	{name: "environment", aliases: []string{"env", "envi"}, need: NeedEnv, run: environment, always: true},
	{name: "hash", run: constant(field{"digests", []int{}})},
	{name: "initial_configuration", aliases: []string{"icfg"}, run: initialConfiguration},
	{name: "is_read_only", aliases: []string{"isro"}, run: readOnly},
	{name: "last_snapshot", aliases: []string{"lsnp"}, run: lastSnapshot},
	{name: "leader", aliases: []string{"lead"}, run: leader, standaloneError: "server is not initialized"},
	{name: "monitor", aliases: []string{"mntr"}, run: monitor},
	{name: "observer_connection_stat_reset", aliases: []string{"orst"}, run: empty},
	{name: "observers", aliases: []string{"obsr"}, run: observers},
	{name: "ruok", run: empty, always: true},
	{name: "server_stats", aliases: []string{"srvr"}, need: NeedSizes, run: serverStats},
	{name: "stat_reset", aliases: []string{"srst"}, reset: Source.ResetServer, run: empty},
	{name: "stats", aliases: []string{"stat"}, need: NeedConns | NeedSizes, run: stats},
	{name: "system_properties", aliases: []string{"sysp"}, run: empty, always: true},
	{name: "voting_view", run: votingView},
	{name: "watch_summary", aliases: []string{"wchs"}, run: watchSummary},
	{name: "watches", aliases: []string{"wchc"}, need: NeedWatches, run: watchesOfSessions},
	{name: "watches_by_path", aliases: []string{"wchp"}, need: NeedWatches, run: watchesOfPaths},
	{name: "zabstate", run: zabState},
}

var commandByName = make(map[string]*command)

func init() {
	for i := range commands {
		c := &commands[i]
		commandByName[c.name] = c
		for _, name := range c.aliases {
			commandByName[name] = c
		}
	}
}

// replacement returns what to use instead of a command that only Apache ZooKeeper has. It returns ""
// for any other name.
func replacement(name string) string {
	switch name {
	case "snapshot", "snap":
		return "mw server backup"
	case "restore", "rest":
		return "mw server restore"
	case "get_trace_mask", "gtmk", "set_trace_mask", "stmk":
		return "--log-level"
	}
	return ""
}

// runCommand executes the named AdminServer command and returns its JSON response. As in Apache
// ZooKeeper 3.9 (Commands.runCommand), its errors are reported in the response, with status 200.
func runCommand(name string, src Source) object {
	c, ok := commandByName[name]
	if !ok {
		return object{{"command", name}, {"error", "Unknown command: " + name}}
	}
	if c.reset != nil {
		c.reset(src)
	}
	r := src.Report(c.need)
	if !r.Serving && !c.always {
		return object{{"command", c.name}, {"error", notServing}}
	}
	if r.omitsWatches(c.need) {
		return object{{"command", c.name}, {"error", tooManyWatches}}
	}
	if c.standaloneError != "" && r.Quorum == nil {
		return object{{"error", c.standaloneError}, {"command", c.name}}
	}
	return append(c.run(&r), field{"command", c.name}, field{"error", nil})
}

func empty(*Report) object { return object{} }

// constant returns a value for command.run that always responds with the given fields.
func constant(all ...field) func(*Report) object {
	return func(*Report) object { return append(object{}, all...) }
}

func configuration(r *Report) object {
	s := &r.Settings
	return object{
		{"client_port", s.ClientPort},
		{"data_dir", s.DataDir},
		{"data_log_dir", s.LogDir},
		{"tick_time", s.Tick.Milliseconds()},
		{"max_client_cnxns", s.MaxClientConns},
		{"min_session_timeout", s.MinSessionTimeout.Milliseconds()},
		{"max_session_timeout", s.MaxSessionTimeout.Milliseconds()},
		{"server_id", s.ServerID},
		{"client_port_listen_backlog", s.Backlog},
	}
}

func connections(r *Report) object {
	plain, secure := connObjects(r, true)
	return object{{"connections", plain}, {"secure_connections", secure}}
}

func connObjects(r *Report, full bool) (plain, secure []object) {
	plain, secure = []object{}, []object{}
	for i := range r.Conns {
		c := &r.Conns[i]
		if c.TLS {
			secure = append(secure, connObject(c, full))
		} else {
			plain = append(plain, connObject(c, full))
		}
	}
	return plain, secure
}

func connObject(c *Conn, full bool) object {
	o := object{
		{"remote_socket_address", c.Addr},
		{"interest_ops", c.interest()},
		{"outstanding_requests", c.Outstanding},
		{"packets_received", c.Received},
		{"packets_sent", c.Sent},
	}
	if !full || c.Session == 0 {
		return o
	}
	return append(o, object{
		{"session_id", c.Session},
		{"last_operation", c.LastOp},
		{"established", c.Established.UnixMilli()},
		{"session_timeout", c.Timeout.Milliseconds()},
		{"last_cxid", c.LastXid},
		{"last_zxid", c.LastZxid},
		{"last_response_time", c.LastReply.Milliseconds()},
		{"last_latency", c.Last.Milliseconds()},
		{"min_latency", c.Min.Milliseconds()},
		{"avg_latency", c.Avg.Milliseconds()},
		{"max_latency", c.Max.Milliseconds()},
	}...)
}

func dirs(r *Report) object {
	return object{{"datadir_size", r.DataDirSize}, {"logdir_size", r.LogDirSize}}
}

func dump(r *Report) object {
	expiry, owned := object{}, object{}
	for _, g := range byExpiry(r.Sessions, func(s Session) time.Time { return s.Expires }) {
		var ids []int64
		for _, s := range g {
			ids = append(ids, s.ID)
		}
		expiry = append(expiry, field{strconv.FormatInt(g[0].Expires.Unix()*1000, 10), ids})
	}
	for _, s := range r.Sessions {
		if len(s.Ephemerals) > 0 {
			owned = append(owned, field{strconv.FormatInt(s.ID, 10), s.Ephemerals})
		}
	}
	return object{{"expiry_time_to_session_ids", expiry}, {"session_id_to_ephemeral_paths", owned}}
}

func environment(r *Report) object {
	var o object
	for _, p := range r.Env {
		o = append(o, field{p.Key, p.Value})
	}
	return o
}

func initialConfiguration(r *Report) object {
	return object{{"initial_configuration", r.Settings.File}}
}

func readOnly(r *Report) object { return object{{"read_only", r.ReadOnly}} }

func lastSnapshot(r *Report) object {
	at := int64(0)
	if !r.SnapshotTime.IsZero() {
		at = r.SnapshotTime.Unix()
	}
	return object{{"zxid", strconv.FormatUint(uint64(r.SnapshotZxid), 16)}, {"timestamp", at}}
}

func monitor(r *Report) object {
	var o object
	for m := range mntrRows(r) {
		o = append(o, field(m))
	}
	return o
}

func serverStats(r *Report) object {
	sizes := bufferStats(Sizes{Last: r.LastOut, Min: r.MinOut, Max: r.MaxOut})
	o := object{
		{"version", r.Version},
		{"read_only", r.ReadOnly},
		{"server_stats", object{
			{"packets_sent", r.Sent},
			{"packets_received", r.Received},
			{"fsync_threshold_exceed_count", r.Counters["fsync_threshold_exceed_count"]},
			{"client_response_stats", sizes},
			{"data_dir_size", r.DataDirSize},
			{"log_dir_size", r.LogDirSize},
			{"provider_null", false},
			{"server_state", r.Mode},
			{"last_processed_zxid", r.Zxid},
			{"outstanding_requests", r.Outstanding},
			{"avg_latency", math.Round(r.Latency.Avg()*1e4) / 1e4},
			{"max_latency", roundMillis(r.Latency.Max)},
			{"min_latency", roundMillis(r.Latency.Min)},
			{"num_alive_client_connections", r.Open},
			{"uptime", r.Uptime.Milliseconds()},
			{"auth_failed_count", r.Counters["auth_failed_count"]},
			{"non_mtlsremote_conn_count", 0},
			{"non_mtlslocal_conn_count", 0},
		}},
		{"client_response", sizes},
	}
	if r.isLeader() {
		o = append(o, field{"proposal_stats", bufferStats(r.Quorum.Proposals)})
	}
	return append(o, field{"node_count", r.Znodes})
}

func bufferStats(s Sizes) object {
	return object{{"last_buffer_size", s.Last}, {"min_buffer_size", s.Min}, {"max_buffer_size", s.Max}}
}

func stats(r *Report) object {
	plain, secure := connObjects(r, false)
	return append(serverStats(r), field{"connections", plain}, field{"secure_connections", secure})
}

func watchSummary(r *Report) object {
	return object{{"num_connections", r.DataWatched}, {"num_paths", r.DataPaths}, {"num_total_watches", r.DataWatches}}
}

func watchesOfSessions(r *Report) object {
	o := object{}
	for _, g := range watchesBySession(r.Watches) {
		var paths []string
		for _, w := range g {
			paths = append(paths, w.Path)
		}
		o = append(o, field{strconv.FormatInt(g[0].Session, 10), paths})
	}
	return object{{"session_id_to_watched_paths", o}}
}

func watchesOfPaths(r *Report) object {
	o := object{}
	for _, g := range watchesByPath(r.Watches) {
		var ids []int64
		for _, w := range g {
			ids = append(ids, w.Session)
		}
		o = append(o, field{g[0].Path, ids})
	}
	return object{{"path_to_session_ids", o}}
}

// An object is a JSON object whose fields keep their order.
type object []field

type field struct {
	name  string
	value any
}

// MarshalJSON writes the fields.
func (o object) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	b.WriteByte('{')
	for i, f := range o {
		if i > 0 {
			b.WriteByte(',')
		}
		name, err := json.Marshal(f.name)
		if err != nil {
			return nil, err
		}
		value, err := json.Marshal(f.value)
		if err != nil {
			return nil, err
		}
		b.Write(name)
		b.WriteByte(':')
		b.Write(value)
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

// leader implements the AdminServer command "leader".
func leader(r *Report) object {
	return object{{"is_leader", r.isLeader()}, {"leader_id", r.Quorum.Leader}, {"leader_ip", r.Quorum.Host}}
}

// votingView implements the AdminServer command "voting_view".
func votingView(r *Report) object {
	members := object{}
	if r.Quorum == nil {
		return object{{"current_config", members}}
	}
	for _, line := range r.Quorum.Config {
		name, spec, _ := strings.Cut(strings.TrimPrefix(line, "server."), "=")
		if server, _, _ := strings.Cut(spec, ";"); !strings.HasSuffix(server, ":observer") {
			members = append(members, field{name, spec})
		}
	}
	return object{{"current_config", members}}
}

// observers implements the AdminServer command "observers". Only the leader has observers.
func observers(r *Report) object {
	synced := []object{}
	if r.isLeader() {
		for _, m := range r.Quorum.Members {
			if m.Observer && m.Active {
				synced = append(synced, object{{"sid", m.Number}})
			}
		}
	}
	return object{{"synced_observers", len(synced)}, {"observers", synced}}
}

// zabState implements the AdminServer command "zabstate".
func zabState(r *Report) object {
	if r.Quorum == nil {
		return object{{"voting", false}, {"zabstate", ""}}
	}
	return object{
		{"myid", r.Quorum.Number},
		{"is_leader", r.isLeader()},
		{"voting", r.Mode != "observer"},
		{"last_zxid", fmt.Sprintf("0x%x", r.Zxid)},
		{"zab_epoch", r.Zxid >> 32},
		{"zab_counter", uint32(r.Zxid)},
		{"zabstate", "broadcast"},
	}
}
