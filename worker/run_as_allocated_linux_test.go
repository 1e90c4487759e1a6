package worker_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

func TestWorkerFollowsTheAccountMode(t *testing.T) {
	dir := traversableDir(t)
	injectAccounts(t)
	bin := filepath.SplitList(os.Getenv("PATH"))[0]
	tmp, added := filepath.Join(dir, "tmp"), filepath.Join(bin, "added")
	for _, err := range []error{
		os.WriteFile(filepath.Join(bin, "groupadd"), []byte("#!/bin/sh\n"), 0o700),
		os.WriteFile(filepath.Join(bin, "useradd"), []byte("#!/bin/sh\necho $* >>"+added), 0o700),
		os.Mkdir(tmp, 0o777), os.Chmod(tmp, 0o777|os.ModeSticky),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	cfg, p := serverAndDriver(t)
	startWorker(t, worker.Config{Coordinator: cfg, Slots: 2, Dir: filepath.Join(dir, "w1"), RunAs: "guest", Env: []string{"TMPDIR=" + tmp}})
	instance := p.instance("w1")
	key, err := new(seal.KeyCache).Ensure(t.Context(), p.s)
	if err != nil {
		t.Fatal(err)
	}
	sealed := func(spec task.Spec) task.Spec { return key.Seal(spec, nil, seal.TokenID{}) }
	run := func(spec task.Spec) string {
		id := p.submit(string(spec.Encode()))
		p.assign(instance, id, "")
		a, _ := p.attempt(id, 1)
		return strings.TrimSpace(string(a.Stdout) + a.Error)
	}
	setMode := func(mode inventory.AccountMode) {
		if err := inventory.WriteAccounts(t.Context(), p.s, inventory.AccountSettings{Mode: mode}); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(spec task.Spec, want string) {
		t.Helper()
		if got := run(spec); got != want {
			t.Errorf("the task of %s printed %q, want %q", spec.Owner, got, want)
		}
	}

	const who = "echo $USER $(id -G) $(umask)"
	const guest = "guest 54003 54100 0022"
	anns := sealed(task.Spec{Owner: "ann", Shell: who})
	expect(sealed(task.Spec{Owner: "ann", Shell: "echo $USER"}), "mw-ann") // The default mode is isolated.
	setMode(inventory.AccountsExisting)
	expect(anns, "ann 54001 54100 0022")

	admins := sealed(task.Spec{Owner: inventory.AdminOwner, Shell: "echo $USER"})
	expect(admins, "mw-admin")
	if err := inventory.WriteAccounts(t.Context(), p.s, inventory.AccountSettings{Mode: inventory.AccountsExisting, AdminAccount: "bob"}); err != nil {
		t.Fatal(err)
	}
	expect(admins, "bob")

	setMode(inventory.AccountsIsolated)
	idOf := func(owner string) uint32 {
		id, err := inventory.AllocateAccountID(t.Context(), p.s, owner)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	ann, mail := idOf("ann"), idOf("Eve@example.com")
	expect(anns, fmt.Sprintf("mw-ann %d 54003 54100 0007", ann))
	expect(sealed(task.Spec{Owner: "ann", Shell: who, Dir: tmp}), fmt.Sprintf("mw-ann %d 54003 54100 0022", ann))
	expect(sealed(task.Spec{Owner: "Eve@example.com", Shell: who}), fmt.Sprintf("mw_%d %[1]d 54003 54100 0007", mail))
	expect(task.Spec{Owner: "ann", Shell: who}, guest)
	if calls, _ := os.ReadFile(added); !strings.Contains(string(calls), " mw-ann\n") {
		t.Errorf("the calls of useradd were %q, want one for mw-ann", calls)
	}

	// A cleaner deletes the temporary directories. The second time, another user then takes their parent's name.
	temps, useTemp := filepath.Join(tmp, "mw-tmp"), sealed(task.Spec{Owner: "ann", Shell: "stat -c %u:%a $(dirname $(mktemp))"})
	for _, before := range []string{"true", "mkdir " + temps} {
		if err := os.RemoveAll(temps); err != nil {
			t.Fatal(err)
		}
		expect(task.Spec{Shell: before}, "")
		expect(useTemp, fmt.Sprint(ann, ":700"))
	}

	// An earlier cluster has left an account with carol's name.
	expect(sealed(task.Spec{Owner: "carol", Shell: "echo $USER"}), fmt.Sprint("mw_", idOf("carol")))

	write := fmt.Sprintf("for f in ~/f $TMPDIR/f %s/f; do echo private >$f && echo $f; done", tmp)
	files := strings.Fields(run(sealed(task.Spec{Owner: "ann", Shell: write})))
	read := "cat " + strings.Join(files, " ") + " | wc -l"
	expect(sealed(task.Spec{Owner: "ann", Shell: read}), "3")
	expect(sealed(task.Spec{Owner: "bob", Shell: read}), "0")
	expect(task.Spec{Owner: "ann", Shell: read}, "0")

	sessions := coordinator.NewClient(cfg)
	defer sessions.Close()
	if err := (auth.Store{Sessions: sessions}).RecordRemoval(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	expect(anns, fmt.Sprintf("mw_%d %[1]d 54003 54100 0007", idOf("ann#2")))
	expect(sealed(task.Spec{Owner: "ann", Shell: read}), "0")
	expect(sealed(task.Spec{Owner: "ann", Shell: "find ~ $TMPDIR -name f | wc -l"}), "0")

	setMode(inventory.AccountsShared)
	expect(anns, guest)
}
