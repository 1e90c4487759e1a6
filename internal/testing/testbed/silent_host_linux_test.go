package testbed

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

var sessionTimeout = flag.Duration("session-timeout", 15*time.Second, "the session timeout in TestInteropBedEachHostGoesSilent")

// A workload is one kind of work. Its scripts run in a new directory, with a unique word in $N.
type workload struct {
	name   string
	submit string // prints the ID of the accepted task
	verify string // checks the outcome of the finished task $ID
}

var mixedLoad = []workload{
	{
		name:   "output",
		submit: `mw submit -d -e N 'seq 20000; sleep 1; echo $N $(id -un)'`,
		verify: `mw logs $ID | cmp - <(seq 20000; echo $N $USER)`,
	},
	{
		name:   "files",
		submit: `head -c 200000 /dev/urandom > in; mw submit -d --input in 'sleep 1; cp in copy'`,
		verify: `mw files $ID -C out; cmp in out/copy`,
	},
	{
		name:   "array",
		submit: `mw submit -d -e N --array 1-6 'sleep 0.3; echo $N-{} > $MW_RESULT'`,
		verify: `mw results $ID -o csv | grep -o "$N-." | cmp - <(seq -f "$N-%g" 6)`,
	},
	{
		name: "workflow",
		submit: `mw submit --id-only --param N=$N --file - <<'END'
params: {N: none}
tasks:
  list: printf '%s\n' a b > $MW_RESULT
  map: {each-from: list, run: 'sleep 0.5; echo $MW_ITEM$N > $MW_RESULT'}
  join: {after: map, run: 'echo $(cat $MW_STEPS/map/*)'}
END`,
		verify: `test "$(mw logs $ID/join)" = "a$N b$N"`,
	},
	{
		name:   "retry",
		submit: `mw submit -d -e N --secret WORD --retries 1 --backoff 1s 'test $MW_ATTEMPT != 1 && echo $N ${#WORD}'`,
		verify: `test "$(mw logs $ID)" = "$N 8"`,
	},
}

// An acceptedTask is a task for which a user has received an ID.
type acceptedTask struct {
	workload
	id    string
	shell Shell
}

// Each host in turn loses its network under a mixed load. New commands work while the host is silent,
// and every accepted task finishes with the right outcome.
func TestInteropBedEachHostGoesSilent(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, ClusterConfig{S3: true, Env: []string{"MW_SESSION_TIMEOUT=" + sessionTimeout.String()}})
	stopAlice, stopBob := startLoad(t, c.Alice), startLoad(t, c.Bob)

	for _, n := range c.Nodes {
		// Two commands are running when the host goes silent. They exit with 0 if they receive SIGTERM.
		const hang = ` 'trap "exit 0" TERM; mkdir ~/$MW_TASK_ID 2> /dev/null && { sleep 600 & wait; exit; }; echo again'`
		repeatable := c.Alice.Run("mw submit -d --priority 9 --on host=" + n.Name + hang)
		once := c.Alice.Run("mw submit -d --priority 9 --at-most-once --on host=" + n.Name + hang)
		n.As("alice").Await("ls -d " + repeatable + " " + once)

		n.Silence()
		start := time.Now()
		c.Bob.Run("mw ps")
		listed := time.Since(start)
		if got := c.Bob.Run("mw submit --priority 9 hostname"); got == n.Name || got == "" {
			t.Errorf("while %s is silent, a task ran on %q", n.Name, got)
		}
		t.Logf("%s is silent: mw ps finished after %.1f s, and a new task after %.1f s; the session timeout is %v",
			n.Name, listed.Seconds(), time.Since(start).Seconds(), sessionTimeout)
		if r := c.Alice.Try("mw wait " + once); !strings.Contains(r.Stdout, " lost") {
			t.Errorf("the at-most-once task on %s is not lost: %v", n.Name, r)
		}

		c.Heal()
		c.Alice.Run("mw wait " + repeatable + "; mw logs " + repeatable + " | grep -x again")
		n.Await("mw zk --servers " + n.Name + ":2181 ls /") // the next failure needs this server for a quorum
	}

	accepted := append(stopAlice(), stopBob()...)
	for _, a := range accepted {
		a.shell.Run("mw wait " + a.id)
	}
	c.Admin.Await("mw store verify") // waits for spooled uploads
	for _, a := range accepted {
		if r := a.shell.With("ID=" + a.id).Try("set -o pipefail; cd $N; " + a.verify); r.Code != 0 {
			t.Errorf("%s %s is done, but has a wrong outcome: %v\n%v", a.name, a.id, r, a.shell.Try("mw status "+a.id))
		}
	}
	t.Logf("verified %d tasks, arrays and workflows", len(accepted))
	for _, n := range c.Nodes {
		if ports := n.BlockedPorts(); len(ports) > 0 {
			t.Errorf("connections to %s used the undocumented ports %v", n.Name, ports)
		}
	}
}

// startLoad submits the workloads in rotation until stop is called, and each of them at least once.
func startLoad(t *testing.T, user Shell) (stop func() []acceptedTask) {
	user.Run("echo password | mw secret set WORD")
	ctx, cancel := context.WithCancel(t.Context())
	var accepted []acceptedTask
	var running sync.WaitGroup
	running.Go(func() {
		pace := time.Tick(time.Second)
		for i := 0; ctx.Err() == nil || i < len(mixedLoad); i++ {
			w, shell := mixedLoad[i%len(mixedLoad)], user.With(fmt.Sprintf("N=%s%d", user.user, i))
			if r := shell.Try("mkdir $N; cd $N; " + w.submit); r.Code == 0 {
				accepted = append(accepted, acceptedTask{w, strings.TrimSpace(r.Stdout), shell})
			} else {
				t.Errorf("submit %s: %v", w.name, r)
			}
			<-pace
		}
	})
	t.Cleanup(running.Wait)
	return func() []acceptedTask {
		cancel()
		running.Wait()
		return accepted
	}
}
