package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/rogpeppe/go-internal/testscript"
)

// TestInteropChatAlerts runs the script in the retries guide against a local receiver. The test's scripts have three
// more commands:
//
//	recipe start    run the guide's script in the background, with its stderr in the file "errors"
//	recipe stop     kill it
//	recipe fails    run the script, and expect it to exit with an error
func TestInteropChatAlerts(t *testing.T) {
	reference.Interop(t)
	reference.Install(t, "/usr/bin/curl", "curl")
	reference.Install(t, "/usr/bin/jq", "jq")
	p := scripts("testdata/chat")
	setUp := p.Setup
	p.Setup = func(env *testscript.Env) error {
		chat := httptest.NewServer(&chatReceiver{dir: env.WorkDir})
		env.Defer(chat.Close)
		env.Setenv("CHAT_URL", chat.URL)
		return setUp(env)
	}
	stop := func() {}
	p.Cmds["recipe"] = func(ts *testscript.TestScript, _ bool, args []string) {
		stop()
		switch args[0] {
		case "start":
			stop = startRecipe(ts)
			ts.Defer(stop)
		case "fails":
			expectRecipeFailure(ts)
		}
	}
	testscript.Run(t, p)
}

func startRecipe(ts *testscript.TestScript) (stop func()) {
	stderr, err := os.Create(ts.MkAbs("errors"))
	ts.Check(err)
	defer stderr.Close()
	ctx, cancel := context.WithCancel(context.Background())
	ts.Defer(cancel)
	cmd := recipeCommand(ctx, ts)
	cmd.Stderr = stderr
	ts.Check(cmd.Start())
	return sync.OnceFunc(func() {
		cancel()
		_ = cmd.Wait()
	})
}

func expectRecipeFailure(ts *testscript.TestScript) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cmd := recipeCommand(ctx, ts)
	cmd.Stderr = ts.Stderr()
	if err := cmd.Run(); err == nil || ctx.Err() != nil {
		ts.Fatalf("the script has not failed within a minute: %v", err)
	}
}

// recipeCommand returns the guide's script, which has only a token. The end of ctx kills its processes.
func recipeCommand(ctx context.Context, ts *testscript.TestScript) *exec.Cmd {
	page := ts.ReadFile(filepath.Join(repository(ts), "docs", "guides", "retries.md"))
	cmd := exec.CommandContext(ctx, "bash", "-c", sections(page)["Chat alerts"])
	cmd.Dir, cmd.SysProcAttr = ts.MkAbs("."), &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	for _, name := range []string{"PATH", "HOME", "MW_URL", "MW_TOKEN", "MW_ACCESS", "MW_CONNECT_TIMEOUT", "CHAT_URL"} {
		cmd.Env = append(cmd.Env, name+"="+ts.Getenv(name))
	}
	return cmd
}

// A chatReceiver appends the text of each message to the file "posts". While the file "down" exists, it fails instead,
// and appends the text to "refused".
type chatReceiver struct{ dir string }

func (c *chatReceiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var message struct {
		Text   string
		Mrkdwn *bool
	}
	err := json.NewDecoder(r.Body).Decode(&message)
	if err != nil || r.Header.Get("Content-Type") != "application/json" || message.Mrkdwn == nil || *message.Mrkdwn {
		http.Error(w, "invalid_payload", http.StatusBadRequest)
		return
	}
	name := "posts"
	if _, err := os.Stat(filepath.Join(c.dir, "down")); err == nil {
		name = "refused"
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	file, err := os.OpenFile(filepath.Join(c.dir, name), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	defer file.Close()
	fmt.Fprintf(file, "%q\n", message.Text)
}
