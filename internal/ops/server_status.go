package ops

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
)

// serverTimeout limits the duration of one four-letter command.
const serverTimeout = 2 * time.Second

// A Server is the view of a coordination server.
type Server struct {
	Server string `json:"server"` // The server's address.
	// The server's mode, such as "leader". It is "down" if the server is unavailable, and "up" if
	// its "srvr" command is disabled.
	State    string `json:"state"`
	Behind   *int64 `json:"behind,omitempty"`   // The number of transactions by which the server lags behind the leader.
	Sessions string `json:"sessions,omitempty"` // The number of sessions in the ensemble.
	Clients  string `json:"clients,omitempty"`  // The number of connections to this server.
	Znodes   string `json:"znodes,omitempty"`   // The number of znodes.
	Bytes    string `json:"bytes,omitempty"`    // The approximate size of the data.
	Version  string `json:"version,omitempty"`  // The version that the server reports.
	Error    string `json:"error,omitempty"`    // Why the server is down.

	zxid int64
}

// Servers queries the status of each configured coordination server.
func (d Direct) Servers(ctx context.Context) ([]Server, error) {
	addrs := d.servers.Servers
	if current := d.servers.CurrentServers; current != nil {
		addrs = current()
	}
	rows := make([]Server, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() { rows[i] = d.serverStatus(ctx, addr) })
	}
	wg.Wait()
	for _, leader := range rows {
		if leader.State != "leader" {
			continue
		}
		for i := range rows {
			if rows[i].zxid>>32 == leader.zxid>>32 { // Zxid counters are comparable only within one epoch.
				rows[i].Behind = new(max(0, leader.zxid-rows[i].zxid))
			}
		}
	}
	return rows, nil
}

func (d Direct) serverStatus(ctx context.Context, addr string) Server {
	row := Server{Server: addr, State: "down"}
	words := socket.FourLetterClient{Dial: d.servers.Dialer(), Timeout: serverTimeout}
	srvr, err := words.Send(ctx, addr, "srvr")
	if err != nil {
		row.Error = err.Error()
		return row
	}
	if strings.Contains(srvr, "not in the whitelist") {
		row.State = "up"
		return row
	}
	fields := socket.FourLetterFields(srvr)
	if fields["Mode"] == "" {
		row.Error = fmt.Sprintf("%.100s", strings.TrimSpace(srvr))
		return row
	}
	row.State, row.Clients, row.Znodes, row.Version = fields["Mode"], fields["Connections"], fields["Node count"], fields["Zookeeper version"]
	row.zxid, _ = strconv.ParseInt(strings.TrimPrefix(fields["Zxid"], "0x"), 16, 64)
	mntr, _ := words.Send(ctx, addr, "mntr") // Ignore the error, because the server may have the "mntr" command disabled.
	fields = socket.FourLetterFields(mntr)
	row.Sessions, row.Bytes = fields["zk_global_sessions"], fields["zk_approximate_data_size"]
	return row
}
