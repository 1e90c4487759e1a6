package servercmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func serverStatusCommand() *cli.Command {
	return &cli.Command{
		Name:      "status",
		Usage:     "show the state of servers",
		UsageText: "mw server status [--server HOST:PORT]\n   mw server status --servers HOST:PORT,…",
		Description: `Queries mw or Apache ZooKeeper servers with the four-letter words srvr and mntr.
With several servers, prints one line per server. BEHIND is the number of writes
by which a server trails the leader. Sessions, watches, data size and term are
shown only if the server enables mntr (see --words of "mw server").

Exits with 69 if there is no leader, and with 125 if one of several servers is
standalone.

Examples:
   mw server status
   mw server status --servers zk1:2181,zk2:2181,zk3:2181
   mw server status --server zk2:2181 -o json`,
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "server", Usage: "query only the server at `HOST:PORT`", DefaultText: "all of --servers"},
			cmdline.ServiceFlags()[0], cmdline.AccessFlag(),
		}, cmdline.TLSFlags(), []cli.Flag{cmdline.OutputFlag()}, cmdline.LogFlags()),
		Action: func(c *cli.Context) error {
			if addr := c.Args().First(); addr != "" {
				return cmdline.WithHint(cmdline.NoArguments(c), "mw server status --server %s", addr)
			}
			if err := cmdline.CheckOutput(c); err != nil {
				return err
			}
			cfg, err := connect.Config(c, zerolog.Nop())
			if err != nil {
				return err
			}
			addrs, err := statusAddrs(c, cfg.Servers)
			if err != nil {
				return err
			}
			dial := cfg.Dialer()
			if c.String("server") != "" && cfg.ChecksAccount() { // The user has named the address.
				dial = new(net.Dialer).DialContext
			}
			if len(addrs) > 1 {
				all := queryAll(c.Context, dial, addrs)
				if c.Context.Err() != nil {
					return context.Cause(c.Context)
				}
				return connect.ExplainMissingTLS(c, all.print(c))
			}
			st, err := QueryStatus(c.Context, dial, addrs[0])
			if c.Context.Err() != nil {
				return context.Cause(c.Context)
			}
			if err != nil {
				return connect.ExplainMissingTLS(c, err)
			}
			return st.print(c)
		},
	}
}

// statusAddrs returns the servers to query: --server if it is set, and otherwise all.
func statusAddrs(c *cli.Context, all []string) ([]string, error) {
	if addr := c.String("server"); addr != "" {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return nil, cmdline.Usagef(c, "--server: %q is not an address such as 127.0.0.1:2181", addr)
		}
		return []string{addr}, nil
	}
	return all, nil
}

// serverStatus holds a server's responses to srvr and mntr. A nil field means that the server did
// not report the value. Do not rename or remove JSON fields that have been released.
type serverStatus struct {
	Server      string       `json:"server"`
	Mode        string       `json:"mode"`
	Version     string       `json:"version"`
	Zxid        string       `json:"zxid"`
	Connections int64        `json:"connections"`
	Outstanding int64        `json:"outstanding"`
	Received    int64        `json:"received"`
	Sent        int64        `json:"sent"`
	Znodes      int64        `json:"znodes"`
	Latency     latencyRange `json:"latencyMillis"`
	Sessions    *int64       `json:"sessions,omitempty"`
	Ephemerals  *int64       `json:"ephemerals,omitempty"`
	Watches     *int64       `json:"watches,omitempty"`
	DataBytes   *int64       `json:"dataBytes,omitempty"`
	OpenFiles   *int64       `json:"openFiles,omitempty"`
	UptimeMilli *int64       `json:"uptimeMillis,omitempty"`

	// The following fields apply to ensemble members. Lag maps each member ID to the number of log
	// entries that the member has not acknowledged; only the leader reports it.
	Term   *int64           `json:"term,omitempty"`
	Leader *int64           `json:"leader,omitempty"`
	Voters *int64           `json:"voters,omitempty"`
	Synced *int64           `json:"syncedFollowers,omitempty"`
	Lag    map[string]int64 `json:"lag,omitempty"`
}

type latencyRange struct {
	Min float64 `json:"min"`
	Avg float64 `json:"avg"`
	Max float64 `json:"max"`
}

// statusTimeout bounds one four-letter word query.
const statusTimeout = 4 * time.Second

// QueryStatus queries a server with srvr and, if the server allows it, mntr.
func QueryStatus(ctx context.Context, dial connect.Dialer, addr string) (*serverStatus, error) {
	text, err := SendFourLetterWord(ctx, dial, addr, "srvr")
	if err != nil {
		return nil, fmt.Errorf("%w: %w", coordinator.ErrNoServer, err)
	}
	st := &serverStatus{Server: addr}
	if err := st.parseServer(text); err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	if text, err = SendFourLetterWord(ctx, dial, addr, "mntr"); err == nil {
		st.parseMonitor(text)
	}
	return st, nil
}

// SendFourLetterWord sends a four-letter word to a server and returns the response.
func SendFourLetterWord(ctx context.Context, dial connect.Dialer, addr, word string) (string, error) {
	return socket.FourLetterClient{Dial: dial, Timeout: statusTimeout, Nudge: 500 * time.Millisecond}.Send(ctx, addr, word)
}

// These errors mean that the server is running but did not report its status.
var (
	errSrvrDisabled = errors.New("the status command \"srvr\" is disabled on this server; add srvr to --words of \"mw server\", or to 4lw.commands.whitelist in zoo.cfg")
	errNotServing   = errors.New("not serving clients: the server is starting, has no quorum, or was removed from the ensemble")
)

// A waitingError is an errNotServing with the reason that the server has reported.
type waitingError string

func (e waitingError) Error() string { return "not serving clients: " + string(e) }
func (e waitingError) Unwrap() error { return errNotServing }

// parseServer parses the response to srvr.
func (st *serverStatus) parseServer(text string) error {
	if strings.Contains(text, "is not in the whitelist") {
		return errSrvrDisabled
	}
	if strings.Contains(text, "not currently serving requests") {
		if _, reason, ok := strings.Cut(text, "\nReason: "); ok {
			return waitingError(strings.TrimSpace(reason))
		}
		return errNotServing
	}
	found := false
	for key, value := range socket.FourLetterFields(text) {
		n, _ := strconv.ParseInt(value, 10, 64)
		switch key {
		case "Zookeeper version":
			st.Version, _, _ = strings.Cut(value, ",")
			found = true
		case "Latency min/avg/max":
			fmt.Sscanf(value, "%g/%g/%g", &st.Latency.Min, &st.Latency.Avg, &st.Latency.Max)
		case "Received":
			st.Received = n
		case "Sent":
			st.Sent = n
		case "Connections":
			st.Connections = n
		case "Outstanding":
			st.Outstanding = n
		case "Zxid":
			st.Zxid = value
		case "Mode":
			st.Mode = value
		case "Node count":
			st.Znodes = n
		}
	}
	if !found {
		return fmt.Errorf("not a running ZooKeeper server: the response was %q", console.Abbreviate(text, 60))
	}
	return nil
}

// parseMonitor parses the response to mntr.
func (st *serverStatus) parseMonitor(text string) {
	rows := map[string]**int64{
		"zk_global_sessions": &st.Sessions, "zk_ephemerals_count": &st.Ephemerals, "zk_watch_count": &st.Watches,
		"zk_approximate_data_size": &st.DataBytes, "zk_open_file_descriptor_count": &st.OpenFiles, "zk_uptime": &st.UptimeMilli,
		"zk_raft_term": &st.Term, "zk_raft_leader": &st.Leader, "zk_quorum_size": &st.Voters, "zk_synced_followers": &st.Synced,
	}
	for key, value := range socket.FourLetterFields(text) {
		if field := rows[key]; field != nil {
			if n, err := strconv.ParseInt(value, 10, 64); err == nil {
				*field = &n
			}
		}
		if member, ok := strings.CutSuffix(strings.TrimPrefix(key, "zk_member_"), "_lag"); ok && strings.HasPrefix(key, "zk_member_") {
			if n, err := strconv.ParseInt(value, 10, 64); err == nil {
				if st.Lag == nil {
					st.Lag = make(map[string]int64)
				}
				st.Lag[member] = n
			}
		}
	}
}

func (st *serverStatus) print(c *cli.Context) error {
	w := c.App.Writer
	switch cmdline.Global(c, "output") {
	case "json":
		return cmdline.WriteJSON(w, st)
	case "jsonl":
		return json.NewEncoder(w).Encode(st)
	case "id":
		_, err := fmt.Fprintln(w, st.Server)
		return err
	}
	tw := console.NewTable(w)
	row := func(name string, value any) { fmt.Fprintf(tw, "%s\t%v\n", name, value) }
	optional := func(name string, value *int64) {
		if value != nil {
			row(name, *value)
		}
	}
	row("server", st.Server)
	row("mode", st.Mode)
	optional("term", st.Term)
	optional("leader", st.Leader)
	optional("voters", st.Voters)
	optional("synced followers", st.Synced)
	for _, member := range slices.Sorted(maps.Keys(st.Lag)) {
		row("lag of "+member, st.Lag[member])
	}
	row("version", st.Version)
	if st.UptimeMilli != nil {
		row("uptime", console.FormatDuration(time.Duration(*st.UptimeMilli)*time.Millisecond))
	}
	row("zxid", st.Zxid)
	row("connections", st.Connections)
	optional("sessions", st.Sessions)
	row("znodes", st.Znodes)
	optional("ephemerals", st.Ephemerals)
	optional("watches", st.Watches)
	optional("data bytes", st.DataBytes)
	row("outstanding", st.Outstanding)
	row("latency", fmt.Sprintf("min %gms, avg %gms, max %gms", st.Latency.Min, st.Latency.Avg, st.Latency.Max))
	if st.UptimeMilli == nil {
		console.Notef("hint: %s", mntrHint)
	}
	return tw.Flush()
}
