package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/fourletter"
	"github.com/mwqueue/mw/internal/ops"
)

// serverTimeout limits the duration of one four-letter command.
const serverTimeout = 2 * time.Second

// A serverRow describes one coordination server in /page/service.
type serverRow struct {
	Server   string `json:"server"`
	State    string `json:"state"`            // The server's mode, such as "leader" or "standalone", or "down".
	Behind   *int64 `json:"behind,omitempty"` // The number of transactions by which the server lags behind the leader.
	Sessions string `json:"sessions,omitempty"`
	Clients  string `json:"clients,omitempty"`
	Znodes   string `json:"znodes,omitempty"`
	Bytes    string `json:"bytes,omitempty"`
	Version  string `json:"version,omitempty"`
	Error    string `json:"error,omitempty"`

	zxid int64
}

// service queries the status of each configured coordination server.
func (p *Page) service(r *http.Request) (any, error) {
	rows := make([]serverRow, len(p.cfg.Coordinator.Servers))
	var wg sync.WaitGroup
	for i, addr := range p.cfg.Coordinator.Servers {
		wg.Go(func() { rows[i] = p.serverStatus(r.Context(), addr) })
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

func (p *Page) serverStatus(ctx context.Context, addr string) serverRow {
	row := serverRow{Server: addr, State: "down"}
	words := fourletter.Client{Dial: p.cfg.Coordinator.Dial, Timeout: serverTimeout}
	srvr, err := words.Send(ctx, addr, "srvr")
	if err != nil {
		row.Error = err.Error()
		return row
	}
	fields := fourletter.Fields(srvr)
	if fields["Mode"] == "" {
		row.Error = fmt.Sprintf("%.100s", strings.TrimSpace(srvr))
		return row
	}
	row.State, row.Clients, row.Znodes, row.Version = fields["Mode"], fields["Connections"], fields["Node count"], fields["Zookeeper version"]
	row.zxid, _ = strconv.ParseInt(strings.TrimPrefix(fields["Zxid"], "0x"), 16, 64)
	mntr, _ := words.Send(ctx, addr, "mntr") // The server may have mntr disabled.
	fields = fourletter.Fields(mntr)
	row.Sessions, row.Bytes = fields["zk_global_sessions"], fields["zk_approximate_data_size"]
	return row
}

const (
	// maxListable is the largest number of children that the UI requests, because ZooKeeper cannot
	// paginate them.
	maxListable = 20_000

	// maxChildNames and maxDataBytes limit how much of a znode is shown.
	maxChildNames = 500
	maxDataBytes  = 64 << 10
)

// A znode is the response of /page/tree.
type znode struct {
	Path      string    `json:"path"`
	Text      string    `json:"text"`
	Bytes     int       `json:"bytes"`
	Created   time.Time `json:"created"`
	Changed   time.Time `json:"changed"`
	Version   int32     `json:"version"`
	Ephemeral string    `json:"ephemeral,omitempty"` // The ID of the owning session.
	Children  []string  `json:"children"`            // The last names in sort order, descending.
	Total     int       `json:"total"`
}

// tree serves one znode. Its path is relative to the chroot.
func (p *Page) tree(r *http.Request) (any, error) {
	path := "/" + strings.Trim(r.URL.Query().Get("path"), "/")
	s, err := p.sessions.Session(r.Context())
	if err != nil {
		return nil, err
	}
	data, stat, err := s.Get(r.Context(), path)
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil, ops.InvalidError(fmt.Sprintf("znode %.200s does not exist", path))
	}
	if err != nil {
		return nil, err
	}
	z := znode{Path: path, Bytes: len(data), Created: stat.Ctime, Changed: stat.Mtime, Version: stat.Version, Children: []string{}, Total: stat.NumChildren}
	if stat.EphemeralOwner != 0 {
		z.Ephemeral = fmt.Sprintf("0x%x", uint64(stat.EphemeralOwner))
	}
	if z.Text = string(data[:min(len(data), maxDataBytes)]); !utf8.Valid(data) {
		z.Text = fmt.Sprintf("% x", data[:min(len(data), 512)])
	}
	if stat.NumChildren == 0 || stat.NumChildren > maxListable {
		return z, nil
	}
	names, _, err := s.Children(r.Context(), path)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(b, a) })
	z.Children = names[:min(len(names), maxChildNames)]
	return z, nil
}
