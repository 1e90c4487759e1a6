package zkshell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/zkserver/wire"
)

// The quota for a path is stored in two children of the znode quotaRoot+path. The child named by
// limitsNode holds the limits, and the child named by statsNode holds the usage.
const (
	quotaRoot  = "/zookeeper/quota"
	limitsNode = "zookeeper_limits"
	statsNode  = "zookeeper_stats"
)

// quotaKeys maps the options of setquota and delquota to statsTrack keys.
var quotaKeys = map[string]string{"n": trackCount, "b": trackBytes, "N": trackHardCount, "B": trackHardBytes}

func quotaFlags(hasValue bool) []option {
	all := []option{flag("n", "num soft quota"), flag("b", "bytes soft quota"), flag("N", "num hard quota"), flag("B", "bytes hard quota")}
	for i := range all {
		all[i].hasValue = hasValue
	}
	return all
}

// parseLimit parses the single option of the "setquota" command. For an invalid value it returns a
// message instead of an error, because zkCli prints the message and exits with code 0.
func parseLimit(p parsed) (key string, n int64, message string) {
	for name, text := range p.values {
		key = quotaKeys[name]
		bits := 64
		if key == trackCount || key == trackHardCount {
			bits = 32
		}
		n, err := strconv.ParseInt(text, 10, bits)
		switch {
		case err != nil:
			return key, 0, "NumberFormatException happens when parsing the option value"
		case bits == 32 && n <= 0:
			return key, 0, "the num quota must be greater than zero"
		case n < 0:
			return key, 0, "the bytes quota must be greater than or equal to zero"
		}
		return key, n, ""
	}
	return "", 0, ""
}

func setQuota(ctx context.Context, inv *invocation) error {
	path := inv.args[1]
	if strings.HasPrefix(path, quotaRoot) {
		fmt.Fprintln(inv.err, "cannot set a quota under the path: "+quotaRoot)
		return nil
	}
	key, n, message := parseLimit(inv.parsed)
	if message != "" {
		fmt.Fprintln(inv.err, message)
		return nil
	}
	switch _, err := inv.exists(ctx, path, false); {
	case hasCode(err, wire.NoNode):
		return failf("%s does not exist.", path)
	case err != nil:
		return err
	}
	if err := inv.checkNoNestedQuota(ctx, path); err != nil {
		return err
	}
	if err := inv.createAll(ctx, quotaRoot+path); err != nil {
		return err
	}
	return inv.writeLimit(ctx, path, key, n)
}

// writeLimit sets one limit of the quota for path. The znode quotaRoot+path must exist.
func (inv *invocation) writeLimit(ctx context.Context, path, key string, n int64) error {
	limits, stats := quotaRoot+path+"/"+limitsNode, quotaRoot+path+"/"+statsNode
	_, err := inv.exists(ctx, limits, false)
	if err != nil && !hasCode(err, wire.NoNode) {
		return err
	}
	created := err != nil
	if created {
		t := statsTrack{trackCount: -1, trackBytes: -1, trackHardCount: -1, trackHardBytes: -1}
		t[key] = n
		if err := inv.createOpen(ctx, limits, []byte(t.String())); err != nil {
			return err
		}
		if err := inv.createOpen(ctx, stats, []byte(statsTrack{trackCount: 0, trackBytes: 0}.String())); err != nil {
			return err
		}
	}
	data, _, err := inv.get(ctx, limits, false)
	if err != nil {
		return err
	}
	t := parseTrack(string(data))
	t[key] = n
	data, _, err = inv.get(ctx, stats, false)
	if err != nil {
		return err
	}
	io.WriteString(inv.out, t.warnings(parseTrack(string(data))))
	if created {
		return nil
	}
	_, err = inv.set(ctx, limits, []byte(t.String()), -1)
	return err
}

// createAll creates path and any missing ancestors.
func (inv *invocation) createAll(ctx context.Context, path string) error {
	for i := 1; i <= len(path); i++ {
		if i < len(path) && path[i] != '/' {
			continue
		}
		_, err := inv.exists(ctx, path[:i], false)
		if hasCode(err, wire.NoNode) {
			err = inv.createOpen(ctx, path[:i], nil)
		}
		if err != nil && !hasCode(err, wire.NodeExists) {
			return err
		}
	}
	return nil
}

// checkNoNestedQuota returns an error if an ancestor or a descendant of path has a quota.
func (inv *invocation) checkNoNestedQuota(ctx context.Context, path string) error {
	err := inv.walk(ctx, quotaRoot+path, false, func(at string) error {
		names, _, err := inv.children(ctx, at, false)
		if hasCode(err, wire.NoNode) {
			return nil
		}
		if err == nil && at != quotaRoot+path && slices.Contains(names, limitsNode) {
			return failf("%s has a child %s which has a quota", path, strings.TrimPrefix(at, quotaRoot))
		}
		return err
	})
	if err != nil && !hasCode(err, wire.NoNode) {
		return err
	}
	for i := 1; i < len(path); i++ {
		if path[i] != '/' {
			continue
		}
		names, _, err := inv.children(ctx, quotaRoot+path[:i], false)
		if hasCode(err, wire.NoNode) || err == nil && len(names) == 0 {
			return nil
		}
		if err == nil && slices.Contains(names, limitsNode) {
			return failf("%s has a parent %s which has a quota", path, path[:i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func listQuota(ctx context.Context, inv *invocation) error {
	path := inv.args[1]
	fmt.Fprintf(inv.err, "absolute path is %s%s/%s\n", quotaRoot, path, limitsNode)
	limits, _, err := inv.get(ctx, quotaRoot+path+"/"+limitsNode, false)
	if err == nil {
		var used []byte
		if used, _, err = inv.get(ctx, quotaRoot+path+"/"+statsNode, false); err == nil {
			fmt.Fprintf(inv.out, "Output quota for %s %s\n", path, parseTrack(string(limits)))
			fmt.Fprintf(inv.out, "Output stat for %s %s\n", path, parseTrack(string(used)))
		}
	}
	return inv.reportMissingQuota(err, path)
}

// reportMissingQuota handles a NoNode error like zkCli: it prints that path has no quota and
// returns nil. It returns other errors unchanged.
func (inv *invocation) reportMissingQuota(err error, path string) error {
	if hasCode(err, wire.NoNode) {
		fmt.Fprintf(inv.err, "quota for %s does not exist.\n", path)
		return nil
	}
	return err
}

func delQuota(ctx context.Context, inv *invocation) error {
	path := inv.args[1]
	limits := quotaRoot + path + "/" + limitsNode
	data, _, err := inv.get(ctx, limits, false)
	switch {
	case hasCode(err, wire.NoNode):
		fmt.Fprintf(inv.out, "Quota does not exist for %s\n", path)
		return nil
	case err != nil:
		return err
	case len(inv.values) > 0:
		t := parseTrack(string(data))
		for name := range inv.values {
			t[quotaKeys[name]] = -1
		}
		_, err = inv.set(ctx, limits, []byte(t.String()), -1)
		return err
	}
	return inv.reportMissingQuota(inv.dropQuota(ctx, quotaRoot+path), path)
}

// dropQuota deletes a quota's znodes and any ancestors that become empty.
func (inv *invocation) dropQuota(ctx context.Context, at string) error {
	names, _, err := inv.children(ctx, at, false)
	for _, name := range names {
		err = errors.Join(err, inv.delete(ctx, join(at, name), -1))
	}
	for err == nil && at != quotaRoot {
		if names, _, err = inv.children(ctx, at, false); err != nil || len(names) > 0 {
			break
		}
		err = inv.delete(ctx, at, -1)
		at = at[:strings.LastIndexByte(at, '/')]
	}
	return err
}

// The keys of a statsTrack.
const (
	trackCount     = "count"
	trackBytes     = "bytes"
	trackHardCount = "countHardLimit"
	trackHardBytes = "byteHardLimit"
)

// A statsTrack is the parsed content of a quota znode: either limits or usage. A missing key or the
// value -1 means no limit.
type statsTrack map[string]int64

// parseTrack parses the format "count=1,bytes=2=;byteHardLimit=3;countHardLimit=4" and the shorter
// format of older ZooKeeper versions. It skips invalid pairs.
func parseTrack(text string) statsTrack {
	t := make(statsTrack)
	for _, pair := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ';' }) {
		kv := strings.Split(pair, "=")
		if len(kv) < 2 {
			continue
		}
		if n, err := strconv.ParseInt(kv[1], 10, 64); err == nil {
			t[kv[0]] = n
		}
	}
	return t
}

func (t statsTrack) get(key string) int64 {
	if n, ok := t[key]; ok {
		return n
	}
	return -1
}

// String formats t like Apache ZooKeeper 3.8. The stray equals sign before the hard limits is a
// quirk that Apache's parser expects.
func (t statsTrack) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "count=%d,bytes=%d", t.get(trackCount), t.get(trackBytes))
	var more []string
	for key := range t {
		if key != trackCount && key != trackBytes {
			more = append(more, key)
		}
	}
	if len(more) > 0 {
		b.WriteByte('=')
	}
	slices.Sort(more)
	for _, key := range more {
		fmt.Fprintf(&b, ";%s=%d", key, t[key])
	}
	return b.String()
}

// warnings returns a warning for each limit that is already below the current usage.
func (t statsTrack) warnings(used statsTrack) string {
	below := func(key, usedKey string) bool { return t.get(key) > -1 && t.get(key) < used.get(usedKey) }
	var b strings.Builder
	if below(trackCount, trackCount) || below(trackHardCount, trackCount) {
		fmt.Fprintf(&b, "[Warning]: the count quota you create is less than the existing count:%d\n", used.get(trackCount))
	}
	if below(trackBytes, trackBytes) || below(trackHardBytes, trackBytes) {
		fmt.Fprintf(&b, "[Warning]: the bytes quota you create is less than the existing bytes:%d\n", used.get(trackBytes))
	}
	return b.String()
}
