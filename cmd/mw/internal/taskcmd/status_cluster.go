package taskcmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/urfave/cli/v2"
)

// showCluster implements "mw status" without arguments.
func showCluster(c *cli.Context, client ops.Queue) error {
	s, err := client.Summary(c.Context)
	if err != nil {
		return err
	}
	if !cmdline.IsTableOutput(c) {
		return json.NewEncoder(c.App.Writer).Encode(s)
	}
	var out strings.Builder
	field := func(name, value string) { fmt.Fprintf(&out, "%-7s  %s\n", name, console.Sanitize(value)) }

	var servers []string
	for _, server := range s.Servers {
		servers = append(servers, server.Server+" "+server.State)
	}
	field("servers", strings.Join(servers, ", "))

	masters := "none active"
	switch {
	case s.Master.Unresponsive:
		masters = "1 registered but not responding"
	case s.Master.Active:
		masters = "1 active"
	}
	if name := cmp.Or(s.Master.Host, s.Master.Addr); name != "" {
		masters += " at " + name
	}
	if n := s.Master.Standbys; n != nil {
		masters += fmt.Sprintf(", %d standby", *n)
	}
	field("masters", masters)

	workers := "none"
	if w := s.Workers; len(w.States) > 0 {
		workers = fmt.Sprintf("%s; slots: %d, assigned tasks: %d", stateCountsText(w.DisplayStates()), w.Slots, w.Assigned)
	}
	field("workers", workers)

	b := s.Backlog
	counts := b.NotReady()
	counts["waiting"], counts["blocked by dependencies or order keys"] = b.Waiting, b.Blocked
	delete(counts, ops.StateBlocked)
	maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 0 })
	switch {
	case b.Counted:
		field("backlog", cmp.Or(stateCountsText(counts), "empty"))
	case b.Waiting > 0:
		field("backlog", fmt.Sprintf("at least %d unfinished (only the master has the full count)", b.Waiting))
	default:
		field("backlog", "unknown (only the master has the full count)")
	}
	if b.MinElements > 0 {
		field("arrays", fmt.Sprintf("at least %d elements left", b.MinElements))
	}
	if m := s.Memory; m.Estimated {
		field("memory", "about "+m.String())
	} else if m.Budget > 0 {
		field("memory", m.String())
	}
	if h := s.Store; h != nil {
		field("store", strings.TrimSuffix(fmt.Sprintf("%s %s; %s", h.URL, h.State, h.PendingText()), "; "))
	}
	for _, text := range s.Warnings {
		field("warning", text)
	}
	_, err = io.WriteString(c.App.Writer, out.String())
	return err
}

// stateCountsText formats counts as "3 done, 1 failed", largest first.
func stateCountsText(counts map[string]int) string {
	var parts []string
	for _, state := range slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	}) {
		parts = append(parts, fmt.Sprintf("%d %s", counts[state], console.Abbreviate(state, 60)))
	}
	return strings.Join(parts, ", ")
}
