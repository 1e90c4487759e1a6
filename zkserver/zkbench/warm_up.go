package zkbench

import (
	"context"
	"fmt"
	"time"

	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// warmUp runs op against Apache ZooKeeper for duration d, and does nothing for mw's server. Java's
// JIT compiler needs this time, especially with few CPUs. On two CPUs, Apache ZooKeeper reaches a
// third of its setData throughput in the first second, and its full throughput after about ten
// seconds.
func warmUp(ctx context.Context, s target, op operation, d time.Duration, progress func(string)) error {
	if s.String() != apache.name || d < 0 {
		return nil
	}
	progress(fmt.Sprintf("warming Apache ZooKeeper up for %v", d))
	// Leave no znodes behind. Only Apache ZooKeeper is warmed up, so leftover znodes would skew the
	// comparison.
	switch op.name {
	case "create":
		op.requests = createsAndDeletes
	case "multi":
		op.requests = multisThatLeaveNothing
	}
	_, err := measure(ctx, s, op, shape{64, 1}, -1, d)
	return err
}

func createsAndDeletes(dir string) generator {
	exists := false
	return func() (wire.Op, wire.Record) {
		if exists = !exists; exists {
			return wire.OpCreate, &wire.CreateRequest{Path: dir + "/n", Data: value, ACL: client.OpenACL}
		}
		return wire.OpDelete, &wire.DeleteRequest{Path: dir + "/n", Version: -1}
	}
}

func multisThatLeaveNothing(dir string) generator {
	request := multiOf(createsAndDeletes(dir))
	return func() (wire.Op, wire.Record) { return wire.OpMulti, request }
}
