package soak

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/mwqueue/mw"
)

// scenarios lists what users do. Every scenario must pass regardless of the faults.
var scenarios = map[string]func(*user){
	"command": func(u *user) {
		u.expect(u.submit(object{"run": "sleep 3; echo $WORD", "env": object{"WORD": u.key}, "priority": u.n % 3}), "output", u.key)
	},
	"large-output": func(u *user) {
		u.expect(u.submit(object{"run": "yes | head -n 20000"}), "output", strings.Repeat("y\n", 19999)+"y")
	},
	"resources": func(u *user) {
		u.await(u.submit(object{"run": "sleep 2", "cpus": 2, "need": object{"license": 1}, "queue": "batch", "in": "1s"}), "done")
	},
	"handler-program": func(u *user) {
		u.expect(u.submit(object{"handler": "echo", "run": u.n}), "result", fmt.Sprint(u.n))
	},
	"go-handler": func(u *user) {
		u.until(func() error {
			task, err := double.Submit(u.ctx, u.client, u.n, mw.Key(u.key), mw.KeyFor(keyFor))
			if err != nil {
				return err
			}
			got, err := task.Wait(u.ctx)
			if err == nil && got != 2*u.n {
				err = fmt.Errorf("double(%d) = %d", u.n, got)
			}
			return err
		})
	},
	"batch": func(u *user) {
		var tasks []object
		for i := range 40 {
			tasks = append(tasks, object{"handler": "double", "run": i, "key": fmt.Sprint(u.key, "-", i), "key-for": keyFor.String()})
		}
		u.call("POST", "/tasks", tasks)
		for i, task := range tasks { // Repeating a submit returns the existing task.
			u.expect(u.submit(task), "result", fmt.Sprint(2*i))
		}
	},
	"array": func(u *user) {
		id := u.submit(object{"run": "sleep 1; echo {} >> " + u.mark(), "array": "1-6", "jobs": 3})
		u.await(id, "done")
		if elements := u.awaitMark(); len(elements) != 6 {
			u.failf("%s ran the elements %v, want 1 to 6", id, elements)
		}
	},
	"handler-array": func(u *user) {
		u.await(u.submit(object{"handler": "double", "array": "1-200"}), "done")
	},
	"workflow": func(u *user) {
		id := u.submit(object{"tasks": object{
			"split":  object{"run": `printf '%s\n' 1 2 3 > $MW_RESULT`},
			"square": object{"run": "sleep 1; echo $((MW_ITEM * MW_ITEM)) > $MW_RESULT", "each-from": "split"},
			"sum":    object{"run": "echo $(($(cat $MW_STEPS/square/* | paste -sd+))) >> " + u.mark(), "after": "square"},
		}})
		u.await(id, "done")
		if sums := u.awaitMark(); len(sums) != 1 || sums[0] != "14" {
			u.failf("%s computed %v, want 14", id, sums)
		}
	},
	"dependency": func(u *user) {
		first := u.submit(object{"run": "sleep 1; exit 3"})
		skipped, cleanup := u.submit(object{"run": "true", "after": first}), u.submit(object{"run": "true", "after-failed": first})
		u.await(first, "failed")
		u.await(skipped, "skipped")
		u.await(cleanup, "done")
	},
	"retries": func(u *user) {
		u.await(u.submit(object{"run": "test $MW_ATTEMPT -ge 3", "retries": 2, "backoff": "500ms..1s"}), "done")
	},
	"timeout": func(u *user) {
		u.await(u.submit(object{"run": "sleep 600", "timeout": "1s"}), "timed_out")
	},
	"expiry": func(u *user) {
		u.await(u.submit(object{"run": "true", "on": object{"rack": "missing"}, "expire": "2s"}), "expired")
	},
	"at-most-once": func(u *user) {
		id := u.submit(object{"run": "echo ran >> " + u.mark() + "; sleep 5", "at-most-once": true})
		state := u.await(id, "done", "lost")
		text, _ := os.ReadFile(u.mark()) // A lost task may not have run.
		if runs := strings.Count(string(text), "ran"); runs > 1 || runs == 0 && state == "done" {
			u.failf("%s is %s after %d runs", id, state, runs)
		}
	},
	"hook": func(u *user) {
		id := u.submit(object{"run": "exit 1", "on-failure": "echo $MW_TASK_ID >> " + u.mark()})
		u.await(id, "failed")
		if hooks := u.awaitMark(); len(hooks) != 1 {
			u.failf("%s had the hooks %v", id, hooks)
		}
	},
	"webhook": func(u *user) {
		u.await(u.submit(object{"run": "true", "webhook": u.webhook + "/" + u.key}), "done")
		u.awaitMark()
	},
	"idempotency-key": func(u *user) {
		task := object{"run": "true"}
		first := u.submit(task)
		u.await(first, "done")
		if second := u.submit(task); second != first {
			u.failf("one key returned %s and %s", first, second)
		}
	},
	"limits": func(u *user) {
		// The command fails if another holder of the limit has the lock.
		task := func() object {
			return object{"run": "flock -n " + u.c.path("mutex") + " sleep 1", "need": object{"mutex": 1, "rate": 1}}
		}
		for _, id := range []string{u.submit(task()), u.submit(task()), u.submit(task())} {
			u.await(id, "done")
		}
	},
	"secret": func(u *user) {
		u.await(u.submit(object{"run": `test "$VALUE" = ` + secretValue, "secret": object{"VALUE": "PASSWORD"}}), "done")
	},
	"owners": func(u *user) {
		u.owner = "alice"
		id := u.submit(object{"run": "echo private > $MW_RESULT"})
		u.expect(id, "result", "private")
		u.owner = "bob"
		if code := u.field(u.call("GET", "/tasks/"+id+"/result", nil, http.StatusForbidden), "code"); code != "forbidden" {
			u.failf("another owner's request for %s returned %s", id, code)
		}
	},
	"inputs-and-artifacts": func(u *user) {
		file := fmt.Sprint(u.n % inputFiles)
		id := u.cli("submit", "--detach", "--key", u.key, "--key-for", keyFor.String(),
			"--input", file, "{ cat "+file+"; echo ' '"+u.key+"; } > artifact")
		u.owner = "admin"
		u.expect(id, "files/artifact", "input "+file+" "+u.key)
	},
	"child-task": func(u *user) {
		u.expect(u.submit(object{"run": "mw submit 'sleep 1; echo child' > $MW_RESULT", "retries": 10, "backoff": "1s..5s"}), "result", "child")
	},
	"child-reuse":     (*user).reuseChild,
	"durable-handler": (*user).durableHandler,
	"durable-script":  (*user).durableScript,
	"remove-sleeper":  (*user).removeSleeper,
	"order-key":       (*user).orderKey,
	"repair":          (*user).repairWorkflow,
	"repair-chain":    (*user).repairChain,
	"repair-durable":  (*user).repairDurable,
	"step-rules":      (*user).stepRules,
	"lost-after":      (*user).tolerantJob,
	"preemption":      (*user).preemption,
	"remote-worker": func(u *user) {
		u.expect(u.submit(object{"handler": "triple", "run": u.n, "timeout": "5m"}), "result", fmt.Sprint(3*u.n))
		u.await(u.submit(object{"handler": "triple", "array": "1-50"}), "done")
	},
	"multi-node": func(u *user) {
		run := "srun printenv SLURM_NODEID > nodes && sort nodes > $MW_RESULT"
		u.expect(u.submit(object{"run": run, "nodes": 2, "retries": 10, "backoff": "1s..5s"}), "result", "0\n1")
	},
	"cancel": func(u *user) {
		// Exit code 75 repeats the task, so a late cancellation still finds it unfinished.
		id := u.submit(object{"run": "echo started >> " + u.mark() + "; sleep 5; exit 75", "retries": 1})
		u.awaitMark()
		u.call("POST", "/tasks/"+id+"/cancel", nil, http.StatusConflict) // A repeated request finds a finished task.
		u.await(id, "cancelled")
	},
	"hold-and-remove": func(u *user) {
		id := u.submit(object{"run": "true", "hold": true})
		u.call("POST", "/tasks/"+id+"/release", nil, http.StatusConflict)
		u.await(id, "done")
		u.call("DELETE", "/tasks/"+id, nil, http.StatusNotFound)
		u.until(func() error { // The other master may lag.
			if status, response, err := u.send("GET", "/tasks/"+id, nil); status != http.StatusNotFound {
				return fmt.Errorf("the removed task %s has the status %d: %s (%v)", id, status, response, err)
			}
			return nil
		})
	},
	"history": func(u *user) {
		id := u.submit(object{"run": "echo kept > $MW_RESULT"})
		u.await(id, "done")
		sleep(u.ctx, retention+15*time.Second)
		u.expect(id, "result", "kept")
	},
	"dashboard": func(u *user) {
		for _, path := range []string{
			"/tasks?limit=20", "/tasks/search?state=failed", "/cluster", "/cluster/problems", "/cluster/metrics", "/cluster/timeline",
			"/workers", "/usage", "/events?since=10s&follow=false",
		} {
			u.call("GET", path, nil)
		}
	},
}
