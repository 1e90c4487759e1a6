package operators

import (
	"bufio"
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The functions in this file format the output of the four-letter words exactly as Apache ZooKeeper
// does.

func literal(text string) func(*bufio.Writer, *Report) {
	return func(b *bufio.Writer, _ *Report) { b.WriteString(text) }
}

func writeReadOnly(b *bufio.Writer, r *Report) {
	switch {
	case !r.Serving:
		b.WriteString("null")
	case r.ReadOnly:
		b.WriteString("ro")
	default:
		b.WriteString("rw")
	}
}

func writeVersion(b *bufio.Writer, r *Report) {
	fmt.Fprintf(b, "Zookeeper version: %s\n", r.Version)
	if r.ReadOnly {
		b.WriteString("READ-ONLY mode; serving only read-only clients\n")
	}
}

func writeServer(b *bufio.Writer, r *Report) {
	writeVersion(b, r)
	writeTotals(b, r)
}

func writeStat(b *bufio.Writer, r *Report) {
	writeVersion(b, r)
	b.WriteString("Clients:\n")
	for i := range r.Conns {
		writeConn(b, &r.Conns[i])
		b.WriteString(")\n")
	}
	b.WriteByte('\n')
	writeTotals(b, r)
}

func writeTotals(b *bufio.Writer, r *Report) {
	l := r.Latency
	fmt.Fprintf(b, "Latency min/avg/max: %d/%s/%d\n", roundMillis(l.Min), decimal(l.Avg()), roundMillis(l.Max))
	fmt.Fprintf(b, "Received: %d\nSent: %d\nConnections: %d\nOutstanding: %d\n", r.Received, r.Sent, r.Open, r.Outstanding)
	fmt.Fprintf(b, "Zxid: 0x%x\nMode: %s\nNode count: %d\n", uint64(r.Zxid), r.Mode, r.Znodes)
	if r.isLeader() {
		p := r.Quorum.Proposals
		fmt.Fprintf(b, "Proposal sizes last/min/max: %d/%d/%d\n", p.Last, p.Min, p.Max)
	}
}

// roundMillis rounds to whole milliseconds.
func roundMillis(ms float64) int64 { return int64(math.Round(ms)) }

// decimal formats a number with one to four decimals, like a rounded double in Java.
func decimal(x float64) string {
	s := strings.TrimRight(strconv.FormatFloat(x, 'f', 4, 64), "0")
	if strings.HasSuffix(s, ".") {
		s += "0"
	}
	return s
}

func writeConn(b *bufio.Writer, c *Conn) {
	fmt.Fprintf(b, " /%s[%d](queued=%d,recved=%d,sent=%d", c.Addr, c.interest(), c.Outstanding, c.Received, c.Sent)
}

// interest imitates the Java NIO interest set (the selector's event mask) that Apache ZooKeeper
// prints for a connection. 1 means OP_READ.
func (c *Conn) interest() int {
	if c.Session == 0 {
		return 0
	}
	return 1
}

func writeCons(b *bufio.Writer, r *Report) {
	for i := range r.Conns {
		c := &r.Conns[i]
		writeConn(b, c)
		if c.Session != 0 {
			fmt.Fprintf(b, ",sid=0x%x,lop=%s,est=%d,to=%d", uint64(c.Session), c.LastOp, c.Established.UnixMilli(), c.Timeout.Milliseconds())
			if c.LastXid > 0 {
				fmt.Fprintf(b, ",lcxid=0x%x", c.LastXid)
			}
			fmt.Fprintf(b, ",lzxid=0x%x,lresp=%d,llat=%d,minlat=%d,avglat=%d,maxlat=%d", uint64(c.LastZxid), c.LastReply.Milliseconds(),
				c.Last.Milliseconds(), c.Min.Milliseconds(), c.Avg.Milliseconds(), c.Max.Milliseconds())
		}
		b.WriteString(")\n")
	}
	b.WriteByte('\n')
}

func writeConf(b *bufio.Writer, r *Report) {
	s := &r.Settings
	fmt.Fprintf(b, "clientPort=%d\nsecureClientPort=%d\n", s.ClientPort, s.SecureClientPort)
	fmt.Fprintf(b, "dataDir=%s\ndataDirSize=%d\ndataLogDir=%s\ndataLogSize=%d\n", s.DataDir, r.DataDirSize, s.LogDir, r.LogDirSize)
	fmt.Fprintf(b, "tickTime=%d\nmaxClientCnxns=%d\nminSessionTimeout=%d\nmaxSessionTimeout=%d\n", s.Tick.Milliseconds(), s.MaxClientConns,
		s.MinSessionTimeout.Milliseconds(), s.MaxSessionTimeout.Milliseconds())
	fmt.Fprintf(b, "clientPortListenBacklog=%d\nserverId=%d\n", s.Backlog, s.ServerID)
	if r.Quorum != nil {
		writeMembership(b, r)
	}
}

func writeDirs(b *bufio.Writer, r *Report) {
	fmt.Fprintf(b, "datadir_size: %d\nlogdir_size: %d\n", r.DataDirSize, r.LogDirSize)
}

func writeEnvi(b *bufio.Writer, r *Report) {
	b.WriteString("Environment:\n")
	for _, p := range r.Env {
		fmt.Fprintf(b, "%s=%s\n", p.Key, p.Value)
	}
}

func writeDump(b *bufio.Writer, r *Report) {
	groups := byExpiry(r.Sessions, func(s Session) time.Time { return s.Expires })
	fmt.Fprintf(b, "SessionTracker dump:\nSession Sets (%d)/(%d):\n", len(groups), len(r.Sessions))
	for _, g := range groups {
		fmt.Fprintf(b, "%d expire at %s:\n", len(g), g[0].Expires.Format(javaDate))
		for _, s := range g {
			fmt.Fprintf(b, "\t0x%x\n", uint64(s.ID))
		}
	}
	owners := slices.DeleteFunc(slices.Clone(r.Sessions), func(s Session) bool { return len(s.Ephemerals) == 0 })
	fmt.Fprintf(b, "ephemeral nodes dump:\nSessions with Ephemerals (%d):\n", len(owners))
	for _, s := range owners {
		fmt.Fprintf(b, "0x%x:\n", uint64(s.ID))
		for _, path := range s.Ephemerals {
			fmt.Fprintf(b, "\t%s\n", path)
		}
	}
	conns := byExpiry(r.Conns, func(c Conn) time.Time { return c.Expires })
	fmt.Fprintf(b, "Connections dump:\nConnections Sets (%d)/(%d):\n", len(conns), len(r.Conns))
	for _, g := range conns {
		fmt.Fprintf(b, "%d expire at %s:\n", len(g), g[0].Expires.Format(javaDate))
		for _, c := range g {
			fmt.Fprintf(b, "\tip: /%s sessionId: 0x%x\n", c.Addr, uint64(c.Session))
		}
	}
}

// javaDate is the format of java.util.Date.
const javaDate = "Mon Jan 02 15:04:05 MST 2006"

// byExpiry groups elements by the second in which they expire, earliest first. Apache ZooKeeper
// groups by tick instead.
func byExpiry[T any](all []T, expires func(T) time.Time) [][]T {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b T) int { return cmp.Compare(expires(a).Unix(), expires(b).Unix()) })
	return slices.Collect(chunks(all, func(a, b T) bool { return expires(a).Unix() == expires(b).Unix() }))
}

// chunks splits a slice into runs of consecutive equivalent elements.
func chunks[T any](all []T, same func(a, b T) bool) iter.Seq[[]T] {
	return func(yield func([]T) bool) {
		for len(all) > 0 {
			n := 1
			for n < len(all) && same(all[0], all[n]) {
				n++
			}
			if !yield(all[:n:n]) {
				return
			}
			all = all[n:]
		}
	}
}

func writeWatchSummary(b *bufio.Writer, r *Report) {
	fmt.Fprintf(b, "%d connections watching %d paths\nTotal watches:%d\n", r.DataWatched, r.DataPaths, r.DataWatches)
}

func writeWatchesBySession(b *bufio.Writer, r *Report) {
	for _, g := range watchesBySession(r.Watches) {
		fmt.Fprintf(b, "0x%x\n", uint64(g[0].Session))
		for _, w := range g {
			fmt.Fprintf(b, "\t%s\n", w.Path)
		}
	}
	b.WriteByte('\n')
}

func writeWatchesByPath(b *bufio.Writer, r *Report) {
	for _, g := range watchesByPath(r.Watches) {
		fmt.Fprintf(b, "%s\n", g[0].Path)
		for _, w := range g {
			fmt.Fprintf(b, "\t0x%x\n", uint64(w.Session))
		}
	}
	b.WriteByte('\n')
}

func watchesBySession(all []Watch) [][]Watch {
	all = slices.Clone(all)
	slices.SortFunc(all, func(a, b Watch) int {
		return cmp.Or(cmp.Compare(a.Session, b.Session), cmp.Compare(a.Path, b.Path))
	})
	return slices.Collect(chunks(all, func(a, b Watch) bool { return a.Session == b.Session }))
}

func watchesByPath(all []Watch) [][]Watch {
	all = slices.Clone(all)
	slices.SortFunc(all, func(a, b Watch) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Session, b.Session))
	})
	return slices.Collect(chunks(all, func(a, b Watch) bool { return a.Path == b.Path }))
}

// writeMembership writes the ensemble section in the output of the "conf" command.
func writeMembership(b *bufio.Writer, r *Report) {
	q := r.Quorum
	fmt.Fprintf(b, "initLimit=%d\nsyncLimit=%d\nelectionAlg=3\nelectionPort=%d\nquorumPort=%d\npeerType=%d\n",
		q.InitLimit, q.SyncLimit, q.ElectionPort, q.QuorumPort, peerType(r))
	b.WriteString("membership: \n")
	for _, line := range q.Config {
		fmt.Fprintln(b, line)
	}
	fmt.Fprintf(b, "version=%x", q.Version)
}

// peerType is 0 for a participant and 1 for an observer.
func peerType(r *Report) int {
	if r.Mode == "observer" {
		return 1
	}
	return 0
}
