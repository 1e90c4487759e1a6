package worker

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// The master cannot distinguish a power loss from a partition, but the host's next worker can. Each instance records
// its origin in its assignment list. A new worker declares the earlier instances with its name dead if their origins
// prove it, so that their tasks do not wait for their tolerances.

// An origin identifies where an instance runs. Each field is a hash, or "" if it is unknown.
//
//mw:record Worker origin: The field `origin` of /assign/W, which a worker writes when it registers. A later worker uses these hashes to release the tasks of an instance that is dead.
type origin struct {
	Host    string `json:"host,omitempty"`    // the host name
	Machine string `json:"machine,omitempty"` // the machine ID, which outlasts a reboot
	Boot    string `json:"boot,omitempty"`    // the kernel's boot ID
	Dir     string `json:"dir,omitempty"`     // the ID and the path of the data directory
}

const originField = "origin"

// readOrigin returns the origin of a worker that has locked the data directory.
func readOrigin(d *directory) origin {
	host, _ := os.Hostname()
	machine, _ := os.ReadFile("/etc/machine-id")
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	path, _ := filepath.Abs(d.path)
	return origin{Host: hashID(host), Machine: hashID(string(machine)), Boot: hashID(string(boot)), Dir: hashID(d.id + path)}
}

func hashID(id string) string {
	if id = strings.TrimSpace(id); id == "" {
		return ""
	}
	sum := sha256.Sum256([]byte("mw " + id))
	return hex.EncodeToString(sum[:8])
}

// outlives reports whether the existence of a worker with the origin o proves that the commands of another worker
// are dead. Either the host has rebooted, or the worker has locked the other's directory and killed its orphans.
func (o origin) outlives(other origin) bool {
	if o.Host == "" || o.Host != other.Host || o.Machine != other.Machine {
		return false
	}
	hasRebooted := o.Machine != "" && o.Boot != "" && other.Boot != "" && o.Boot != other.Boot
	return hasRebooted || o.Dir == other.Dir
}

// addTo returns the data of an assignment list with this origin. The zero origin is not recorded.
func (o origin) addTo(data []byte) []byte {
	if o == (origin{}) {
		return data
	}
	var object map[string]json.RawMessage
	if json.Unmarshal(data, &object) != nil || object == nil {
		object = make(map[string]json.RawMessage)
	}
	object[originField], _ = json.Marshal(o) // Strings can be encoded.
	data, _ = json.Marshal(object)
	return data
}

// parseOrigin returns the origin in the data of an assignment list. Malformed fields are left zero.
func parseOrigin(data []byte) origin {
	var record struct {
		Origin origin `json:"origin"`
	}
	_ = json.Unmarshal(data, &record)
	return record.Origin
}

// releaseEarlier declares the instances of the host's earlier workers dead. It returns when that is done, or when ctx
// is done. The own parameter lists the instances of this process.
//
// An instance is declared dead only after its session has expired. A copy of a machine has the same origin as a
// rebooted machine, but then the original stays registered.
func (i *instance) releaseEarlier(ctx context.Context, own []string) {
	release := func() error {
		return attempts.RetryTemporary(ctx, func() error { return i.declareEarlierDead(ctx, own) })
	}
	err := release()
	if err == nil {
		i.awaitPredecessor(ctx, 2*i.s.Timeout())
		err = release()
	}
	if ctx.Err() != nil {
		return
	}
	i.w.hasReleasedEarlier.Store(true)
	if err != nil {
		i.log.Warn().Err(err).Msg("cannot release the tasks of this host's earlier worker; they wait for their tolerances")
	}
}

// awaitPredecessor waits until the session of the directory's previous worker has expired, but at most for the timeout.
func (i *instance) awaitPredecessor(ctx context.Context, timeout time.Duration) {
	previous := i.w.dir.predecessor
	if previous == "" { // A reboot may have deleted the directory.
		_ = async.Sleep(ctx, timeout)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_ = i.s.AwaitGone(ctx, task.WorkerPath(previous))
}

func (i *instance) declareEarlierDead(ctx context.Context, own []string) error {
	lists, _, err := i.s.Exists(ctx, task.AssignPath)
	if err != nil {
		return err
	}
	registered, _, err := i.s.Exists(ctx, task.WorkersPath)
	if err != nil || lists.NumChildren == registered.NumChildren { // saves the listing if no worker is disconnected
		return err
	}
	instances, _, err := i.s.Children(ctx, task.AssignPath)
	for _, instance := range instances {
		if err == nil && task.InstanceName(instance) == i.w.cfg.Name && !slices.Contains(own, instance) {
			err = i.declareDeadIfProven(ctx, instance)
		}
	}
	return err
}

func (i *instance) declareDeadIfProven(ctx context.Context, instance string) error {
	_, isRegistered, err := i.s.Exists(ctx, task.WorkerPath(instance))
	if err != nil || isRegistered {
		return err
	}
	data, stat, err := i.s.Get(ctx, task.AssignmentsPath(instance))
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil
	}
	earlier := parseOrigin(data)
	if err != nil || stat.NumChildren == 0 || !i.w.origin.outlives(earlier) || inventory.IsDeclaredDead(instance, data) {
		return err
	}
	reason := "the worker has restarted"
	if earlier.Boot != i.w.origin.Boot {
		reason = "the host has rebooted"
	}
	i.log.Info().Str("instance", instance).Int("tasks", stat.NumChildren).Msg(reason + "; releasing the tasks of the earlier worker")
	return inventory.DeclareDead(ctx, i.s, instance, reason)
}
