package zkserver

import (
	"cmp"
	"runtime/debug"

	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/mwqueue/mw/internal/sys/memoryreport"
	"github.com/mwqueue/mw/zkserver/tree"
)

// fitMemory sets MemoryLimit, and lowers the defaults of the buffers that would exceed a small limit.
func (c Config) fitMemory() Config {
	if c.MemoryLimit <= 0 {
		c.MemoryLimit = hostinfo.MemoryLimit()
	}
	if c.MemoryLimit > 0 {
		c.MaxOutput = cmp.Or(c.MaxOutput, min(defaultMaxOutput, c.MemoryLimit/8))
		c.MaxInput = cmp.Or(c.MaxInput, min(defaultMaxInput, c.MemoryLimit/16))
		c.MaxWatchMemory = cmp.Or(c.MaxWatchMemory, min(defaultMaxWatchMemory, c.MemoryLimit/4))
	}
	return c
}

// pendingLimit returns the limit on the pending requests of all connections; see maxTotalPendingBytes.
func (c *Config) pendingLimit() int64 {
	return min(maxTotalPendingBytes, cmp.Or(c.MemoryLimit/16, maxTotalPendingBytes))
}

// collectBelowCgroupLimit makes the garbage collector run before the kernel kills the process. The remaining tenth is
// for the program's code and the kernel's buffers.
func collectBelowCgroupLimit() {
	if limit := hostinfo.CgroupMemory(); limit > 0 {
		debug.SetMemoryLimit(min(debug.SetMemoryLimit(-1), limit-limit/10))
	}
}

// memoryReport returns the data of [memoryreport.Path]. Its Limit is 0 if the server has none. r.mu must be held.
func (r *replica) memoryReport() memoryreport.Report {
	if r.memoryLimits == nil {
		return memoryreport.Report{}
	}
	limits := r.memoryLimits()
	return memoryreport.Report{Used: r.tree.Counts().Memory(), Limit: limits.Smallest, Members: limits.Members, Unknown: limits.Unknown}
}

// notifyOfMemory fires the watches on [memoryreport.Path] if the report has changed enough. r.mu must be held
// exclusively.
func (r *replica) notifyOfMemory() {
	if report := r.memoryReport(); report.Differs(r.notifiedMemory) {
		r.notifiedMemory = report
		r.fireWatches([]tree.Change{{Kind: tree.DataChanged, Path: memoryreport.Path}})
	}
}

// get is like [tree.Tree.Get], but includes the virtual znode.
func (v *view) get(path string) ([]byte, tree.Stat, error) {
	if path == memoryreport.Path {
		if report := v.memoryReport(); report.Limit > 0 {
			data := report.Encode()
			return data, tree.Stat{Mzxid: v.zxid, DataLength: int32(len(data))}, nil
		}
	}
	return v.tree.Get(path, v.conn.ids)
}
