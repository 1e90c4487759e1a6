package master

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// A Member describes a master process.
type Member struct {
	Addr    string    `json:"addr"`
	Host    string    `json:"host,omitempty"` // the host name of its machine
	API     string    `json:"api,omitempty"`  // the URL of its HTTP API, if it serves the API
	Version string    `json:"version,omitempty"`
	Knows   string    `json:"knows,omitempty"` // its capabilities, separated by commas
	Since   time.Time `json:"since"`           // when the process started
}

// AdvertiseAPI sets the URL that [View] reports for this master's HTTP API. It must be called before
// Run.
func (m *Master) AdvertiseAPI(url string) { m.api = url }

func (m *Master) member() Member {
	host, _ := os.Hostname() // Without a name, clients display the address.
	return Member{
		Addr: m.advertised, Host: host, API: m.api,
		Version: m.cfg.Version, Knows: strings.Join(task.Words(), ","), Since: m.created,
	}
}

// A standbyList holds the standbys that are connected to the active master. Standbys have no znodes.
// Instead, each standby keeps one request open for as long as it stands by.
type standbyList struct {
	log zerolog.Logger

	mu      sync.Mutex // protects members
	members map[*http.Request]Member
}

// ServeHTTP serves GET /standby?addr=ADDR&host=NAME&api=URL&version=V&knows=A,B&since=TIME.
func (l *standbyList) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	prefix := func(name string, most int) string { return r.FormValue(name)[:min(len(r.FormValue(name)), most)] }
	field := func(name string) string { return prefix(name, 300) }
	since, _ := time.Parse(time.RFC3339, field("since")) // the time is only for display
	m := Member{
		Addr: field("addr"), Host: field("host"), API: field("api"),
		Version: field("version"), Knows: prefix("knows", 4096), Since: since,
	}
	if (task.Term{Knows: strings.Split(m.Knows, ",")}).CheckRelease() != nil {
		l.log.Error().Str("peer", m.Addr).Str("version", m.Version).Err(task.ErrOldRelease).
			Msg("a standby master is too old; stop it or upgrade it")
	}
	l.mu.Lock()
	if l.members == nil {
		l.members = make(map[*http.Request]Member)
	}
	l.members[r] = m
	l.mu.Unlock()
	_ = http.NewResponseController(w).Flush() // an error also ends the request's context
	<-r.Context().Done()
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.members, r)
}

// after returns the given master, followed by the standbys in the order of their addresses.
func (l *standbyList) after(self Member) []Member {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := []Member{self}
	for _, m := range l.members {
		all = append(all, m)
	}
	slices.SortFunc(all[1:], func(a, b Member) int { return cmp.Compare(a.Addr, b.Addr) })
	return slices.Compact(all)
}

// announceInterval is the pause before a standby announces itself again after a failure.
const announceInterval = 10 * time.Second

// announceStandby keeps this master in the active master's [standbyList] until ctx is done.
func (c *candidate) announceStandby(ctx context.Context, active task.Direct) {
	m := c.m.member()
	query := url.Values{
		"addr": {m.Addr}, "host": {m.Host}, "api": {m.API},
		"version": {m.Version}, "knows": {m.Knows}, "since": {m.Since.Format(time.RFC3339)},
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/standby?"+query.Encode(), nil)
	if err != nil {
		return
	}
	for {
		if resp, err := c.transportTo(active).RoundTrip(req); err == nil {
			_, _ = io.Copy(io.Discard, resp.Body) // returns when the connection closes
			resp.Body.Close()
		}
		if async.Sleep(ctx, announceInterval) != nil {
			return
		}
	}
}
