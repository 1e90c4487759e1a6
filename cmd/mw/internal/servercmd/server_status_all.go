package servercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/urfave/cli/v2"
)

// serviceStatus is the combined status of several servers. Do not rename or remove JSON fields that
// have been released.
type serviceStatus struct {
	Leader  string         `json:"leader"`  // "" if there is no leader
	Serving int            `json:"serving"` // the number of distinct servers that serve clients
	Quorum  *int64         `json:"quorum,omitempty"`
	Servers []memberStatus `json:"servers"`
}

type memberStatus struct {
	*serverStatus        // nil if the server is not serving
	Server        string `json:"server"`
	Behind        *int64 `json:"behind,omitempty"` // the number of writes by which the server trails the leader
	Error         string `json:"error,omitempty"`
	// SameAs is set if this address resolves to the same server as an earlier address in the list.
	SameAs string `json:"sameAs,omitempty"`

	at  string // the resolved IP address and port
	err error  // the error behind the Error field
}

// queryAll queries all servers concurrently.
func queryAll(ctx context.Context, dial connect.Dialer, addrs []string) *serviceStatus {
	all := &serviceStatus{Servers: make([]memberStatus, len(addrs))}
	var wg sync.WaitGroup
	for i, addr := range addrs {
		m := &all.Servers[i]
		m.Server = addr
		wg.Go(func() {
			st, err := QueryStatus(ctx, recordingDialer(dial, &m.at), addr)
			if err != nil {
				m.err = err
				m.Error = strings.TrimPrefix(cmdline.ErrorText(err), addr+": ")
				return
			}
			m.serverStatus = st
		})
	}
	wg.Wait()
	all.markAliases()
	all.compare()
	return all
}

// recordingDialer returns a dialer that calls the given dialer and stores the resolved remote
// address in *at.
func recordingDialer(dial connect.Dialer, at *string) connect.Dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := dial(ctx, network, addr)
		if err == nil {
			*at = nc.RemoteAddr().String()
		}
		return nc, err
	}
}

// markAliases marks each server whose resolved address equals an earlier server's.
func (all *serviceStatus) markAliases() {
	for i := range all.Servers {
		m := &all.Servers[i]
		first := slices.IndexFunc(all.Servers, func(o memberStatus) bool { return o.at == m.at })
		if m.at != "" && first < i {
			m.SameAs = all.Servers[first].Server
		}
	}
}

// compare finds the leader and computes how far each other server is behind.
func (all *serviceStatus) compare() {
	var newest int64
	for _, m := range all.Servers {
		if m.serverStatus == nil {
			continue
		}
		if m.SameAs == "" {
			all.Serving++
		}
		if m.Mode == "leader" {
			all.Leader, newest, all.Quorum = m.Server, m.position(), m.Voters
		}
	}
	if all.Leader == "" {
		return
	}
	for i := range all.Servers {
		m := &all.Servers[i]
		// Zxids from different epochs cannot be subtracted.
		if m.serverStatus != nil && m.position()>>32 == newest>>32 {
			m.Behind = new(max(newest-m.position(), 0))
		}
	}
}

// position returns the zxid as a number.
func (st *serverStatus) position() int64 {
	n, _ := strconv.ParseInt(strings.TrimPrefix(st.Zxid, "0x"), 16, 64)
	return n
}

// print prints one line per server. It returns an error unless the servers form one working
// service.
func (all *serviceStatus) print(c *cli.Context) error {
	w := c.App.Writer
	switch cmdline.Global(c, "output") {
	case "json":
		return errors.Join(cmdline.WriteJSON(w, all), all.problem())
	case "jsonl":
		return cmp.Or(cmdline.Listing[memberStatus]{Rows: all.Servers}.Print(c), all.problem())
	case "id":
		if all.Leader != "" {
			fmt.Fprintln(w, all.Leader)
		}
		return all.problem()
	}
	tw := console.NewTable(w)
	fmt.Fprintln(tw, "SERVER\tMODE\tTERM\tZXID\tBEHIND\tCLIENTS\tUPTIME")
	for _, m := range all.Servers {
		if m.serverStatus == nil {
			fmt.Fprintf(tw, "%s\tdown\t-\t-\t-\t-\t-\n", m.Server)
			continue
		}
		uptime := "-"
		if m.UptimeMilli != nil {
			uptime = console.FormatDuration(time.Duration(*m.UptimeMilli) * time.Millisecond)
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%d\t%s\n", m.Server, m.Mode, number(m.Term), m.Zxid, number(m.Behind), m.Connections, uptime)
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	all.explain()
	return all.problem()
}

// explain prints to stderr the errors and hints that do not fit in the table.
func (all *serviceStatus) explain() {
	noMntr, foreign := false, false
	for _, m := range all.Servers {
		switch {
		case m.SameAs != "":
			console.Notef("%s and %s are the same server", m.SameAs, m.Server)
		case m.serverStatus == nil:
			console.Notef("%s: %s", m.Server, m.Error)
		default:
			noMntr = noMntr || m.UptimeMilli == nil
			foreign = foreign || m.UptimeMilli != nil && m.Term == nil && m.Mode != "standalone"
		}
	}
	if noMntr {
		console.Notef("hint: %s", mntrHint)
	}
	if foreign {
		console.Notef("hint: only mw servers report a term")
	}
}

// mntrHint is shown for servers that have mntr disabled.
const mntrHint = "start the server with --words srvr,mntr to see its term and uptime"

// problem returns an error unless the servers form one working service.
func (all *serviceStatus) problem() error {
	named := 0 // the number of distinct servers
	for _, m := range all.Servers {
		if m.SameAs == "" {
			named++
		}
	}
	for _, m := range all.Servers {
		if m.serverStatus != nil && m.Mode == "standalone" {
			if named == 1 {
				return nil
			}
			return &cmdline.Failure{
				Err:  fmt.Errorf("%s is standalone: unless the other addresses belong to the same server, clients would see different data", m.Server),
				Code: cmdline.ExitFailed,
				Hint: "start each server with the full member list, using --member or server.N lines",
			}
		}
	}
	if all.Leader != "" {
		return nil
	}
	return &cmdline.Failure{
		Err:  fmt.Errorf("%d of %d servers are serving, and there is no leader", all.Serving, named),
		Code: cmdline.ExitNoServer,
		Hint: "a majority of the members must be running and connected to each other; check their logs",
	}
}

// number formats an optional number, with "-" for nil.
func number(n *int64) string {
	if n == nil {
		return "-"
	}
	return strconv.FormatInt(*n, 10)
}
