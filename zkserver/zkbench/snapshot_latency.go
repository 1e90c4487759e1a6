package zkbench

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
)

// Both groups of settings enable the "mntr" command, which reports snapshot counts. In snapshotsOn,
// snapCount is so low that a server starts a new snapshot as soon as the previous snapshot is
// finished.
var (
	snapshotsOn  = []string{"4lw.commands.whitelist=mntr", "snapCount=50"}
	snapshotsOff = []string{"4lw.commands.whitelist=mntr", "snapCount=1000000000", "snapSizeLimitInKb=1000000000"}
)

// snapshotShape is a light load that leaves the servers some idle time. On a saturated server, a
// snapshot would reduce throughput, but its effect on latency would be hidden.
var snapshotShape = shape{16, 1}

// snapshots measures how snapshots of a large tree affect concurrent "create" and "set" requests.
// It alternates between servers that take snapshots continuously and servers that take none.
func (b *bench) snapshots(ctx context.Context, r *Report) error {
	if !b.wanted("snapshot") || b.cfg.Znodes < 0 {
		return nil
	}
	n := max(1, b.cfg.Znodes/5000) * 1000
	b.progress(fmt.Sprintf("writes beside snapshots of %d znodes", n))
	var servers []*server
	defer func() { removeAll(servers) }()
	for _, settings := range [][]string{snapshotsOff, snapshotsOn} {
		pair, err := b.servers(settings...).each(ctx, b.kinds)
		if err != nil {
			return err
		}
		servers = append(servers, pair...)
	}
	for _, s := range servers {
		if err := buildTree(ctx, s, n); err != nil {
			return fmt.Errorf("grow a tree on %s: %w", s.kind.name, err)
		}
	}
	return b.measureWithSnapshots(ctx, r, servers, n)
}

// measureWithSnapshots runs the snapshot measurement. The servers in the first half of the slice
// take no snapshots, and those in the second half take snapshots continuously. Each half has one
// server of each implementation.
func (b *bench) measureWithSnapshots(ctx context.Context, r *Report, servers []*server, n int) error {
	kinds := len(b.kinds)
	began, err := snapshotCounts(ctx, servers[kinds:])
	if err != nil {
		return err
	}
	for _, op := range operations {
		if op.name != "create" && op.name != "set" {
			continue
		}
		samples, err := measureRounds(ctx, b.cfg, servers, op, snapshotShape)
		if err != nil {
			return err
		}
		name := op.name
		op.name = name + ", no snapshot"
		r.Rows = append(r.Rows, newRow(op, snapshotShape, samples[:kinds]))
		op.name = name + ", snapshots"
		r.Rows = append(r.Rows, newRow(op, snapshotShape, samples[kinds:]))
	}
	ended, err := snapshotCounts(ctx, servers[kinds:])
	if err != nil {
		return err
	}
	each := make([][]float64, kinds)
	for i := range each {
		each[i] = []float64{(ended[i].took - began[i].took).Seconds() / max(1, ended[i].count-began[i].count)}
	}
	// This Figure is 0 if no snapshot was written, which shows that the report's snapshot rows are
	// meaningless.
	r.Figures = append(r.Figures, newFigure(fmt.Sprintf("a snapshot of %d znodes beside writes", n), "s", true, each))
	return nil
}

// A snapshotCount is the number of snapshots that a server has written, and their total duration.
type snapshotCount struct {
	count float64
	took  time.Duration
}

func snapshotCounts(ctx context.Context, servers []*server) ([]snapshotCount, error) {
	var all []snapshotCount
	for _, s := range servers {
		values, err := monitor(ctx, s.addr())
		if err != nil {
			return nil, fmt.Errorf("mntr of %s: %w", s.kind.name, err)
		}
		all = append(all, snapshotCount{
			count: values["zk_cnt_snapshottime"],
			took:  time.Duration(values["zk_sum_snapshottime"] * float64(time.Millisecond)),
		})
	}
	return all, nil
}

// monitor sends the "mntr" command and returns the numeric values in the response.
func monitor(ctx context.Context, addr string) (map[string]float64, error) {
	text, err := socket.FourLetterClient{Timeout: 10 * time.Second}.Send(ctx, addr, "mntr")
	if err != nil {
		return nil, err
	}
	return parseMonitor(text)
}

// parseMonitor parses tab-separated names and values, and skips non-numeric values.
func parseMonitor(response string) (map[string]float64, error) {
	values := make(map[string]float64)
	for name, text := range socket.FourLetterFields(response) {
		if v, err := strconv.ParseFloat(text, 64); err == nil {
			values[name] = v
		}
	}
	if len(values) == 0 {
		return nil, fmt.Errorf("no numbers in the answer")
	}
	return values, nil
}
