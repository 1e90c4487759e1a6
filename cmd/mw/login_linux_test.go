package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
)

// A token that is pasted before the prompt would be echoed, so the prompt must not wait for the master.
func TestLoginPromptsBeforeTheMasterResponds(t *testing.T) {
	t.Parallel()
	prompted := make(chan struct{})
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-prompted:
			w.Header().Set("Mw-Master", "true")
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, `{"url":"https://example.com/mw/"}`)
		case <-r.Context().Done():
		}
	}))
	defer master.Close()
	cmd := exec.Command("mw", "login", master.URL)
	cmd.Env = append(os.Environ(), "MW_TOKEN=", "HOME="+t.TempDir(), "XDG_CONFIG_HOME=")
	terminal, err := pty.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	defer time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
	var screen []byte
	await := func(want string) {
		for buffer := make([]byte, 1024); !strings.HasSuffix(string(screen), want); {
			n, err := terminal.Read(buffer)
			if screen = append(screen, buffer[:n]...); err != nil {
				t.Fatalf("the terminal never showed %q:\n%s", want, screen)
			}
		}
	}
	await("Token: ")
	close(prompted)
	await("https://example.com/mw/#/login\r\n\r\nToken: ")
}
