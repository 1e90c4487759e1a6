package webui_test

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/reference"
)

// A browser is a headless Chromium, driven by the DevTools protocol over a pipe.
type browser struct {
	t       testing.TB
	to      *os.File
	mu      sync.Mutex // Protects the fields below.
	last    int
	waiting map[int]chan reply
}

type reply struct {
	ID     int             `json:"id"`
	Result json.RawMessage `json:"result"`
	Error  *struct {
		Message string `json:"message"`
	} `json:"error"`
}

// chromium is the path at which Debian installs the browser.
const chromium = "/usr/bin/chromium"

func newBrowser(t testing.TB) *browser {
	t.Helper()
	reference.Interop(t)
	program, err := exec.LookPath("chromium")
	if err != nil {
		reference.Install(t, chromium, "chromium")
		program = chromium
	}
	theirs, to, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	from, theirsToo, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	args := []string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		// Without this flag, Chromium looks up host names for its own background requests.
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
		"--disable-sync", "--disable-dev-shm-usage", "--hide-scrollbars", "--remote-debugging-pipe", "--user-data-dir=" + t.TempDir(), "about:blank",
	}
	if os.Geteuid() == 0 {
		args = append([]string{"--no-sandbox"}, args...) // Chromium refuses to start as root with its sandbox.
	}
	cmd := exec.Command(program, args...)
	cmd.ExtraFiles = []*os.File{theirs, theirsToo} // File descriptors 3 and 4 in the child.
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	theirs.Close()
	theirsToo.Close()
	b := &browser{t: t, to: to, waiting: make(map[int]chan reply)}
	go b.read(from) // Ends when the browser exits.
	t.Cleanup(func() {
		b.call("", "Browser.close", nil, nil)
		_ = cmd.Wait()
		to.Close()
	})
	return b
}

func (b *browser) read(from *os.File) {
	defer from.Close()
	in := bufio.NewReader(from)
	for {
		text, err := in.ReadBytes(0)
		if err != nil {
			return
		}
		var r reply
		if json.Unmarshal(text[:len(text)-1], &r) != nil || r.ID == 0 {
			continue // The message is an event, not a response.
		}
		b.mu.Lock()
		answered := b.waiting[r.ID]
		delete(b.waiting, r.ID)
		b.mu.Unlock()
		answered <- r
	}
}

// call invokes a DevTools method and decodes its response into result.
func (b *browser) call(session, method string, params, result any) {
	b.t.Helper()
	if err := b.try(session, method, params, result); err != nil {
		b.t.Fatalf("%s: %v", method, err)
	}
}

func (b *browser) try(session, method string, params, result any) error {
	if params == nil {
		params = struct{}{}
	}
	answered := make(chan reply, 1)
	b.mu.Lock()
	b.last++
	request := map[string]any{"id": b.last, "method": method, "params": params}
	if session != "" {
		request["sessionId"] = session
	}
	b.waiting[b.last] = answered
	text, err := json.Marshal(request)
	if err == nil {
		_, err = b.to.Write(append(text, 0))
	}
	b.mu.Unlock()
	if err != nil {
		return err
	}
	select {
	case r := <-answered:
		if r.Error != nil {
			return errors.New(r.Error.Message)
		}
		if result != nil {
			return json.Unmarshal(r.Result, result)
		}
		return nil
	case <-time.After(20 * time.Second):
		return errors.New("no answer")
	}
}

// A tab shows one page.
type tab struct {
	*browser
	session string
}

func (b *browser) open(url string) *tab {
	b.t.Helper()
	var target struct{ TargetID string }
	b.call("", "Target.createTarget", map[string]any{"url": url}, &target)
	var attached struct{ SessionID string }
	b.call("", "Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
	return &tab{b, attached.SessionID}
}

// eval evaluates a JavaScript expression and returns its value as text.
func (p *tab) eval(expression string) string {
	p.t.Helper()
	var r struct {
		Result           struct{ Value any }
		ExceptionDetails *struct {
			Text      string
			Exception struct{ Description string }
		}
	}
	err := p.try(p.session, "Runtime.evaluate", map[string]any{"expression": expression, "awaitPromise": true, "returnByValue": true}, &r)
	if err != nil {
		return "no answer: " + err.Error() // This happens during a navigation.
	}
	if r.ExceptionDetails != nil {
		return r.ExceptionDetails.Text + " " + r.ExceptionDetails.Exception.Description
	}
	return fmt.Sprint(r.Result.Value)
}

// until waits for a JavaScript expression to become true, and fails the test on timeout.
func (p *tab) until(what, expression string) {
	p.t.Helper()
	defer func(began time.Time) { p.t.Logf("%5v %s", time.Since(began).Round(time.Millisecond), what) }(time.Now())
	look := `new Promise(done => {
		const end = performance.now() + 10000;
		(function look() {
			let is = false;
			try { is = ` + expression + ` } catch {}
			if (is) done(true); else if (performance.now() > end) done(false); else setTimeout(look, 5);
		})();
	})`
	got := p.eval(look)
	for range 3 {
		if !strings.HasPrefix(got, "no answer") {
			break
		}
		got = p.eval(look) // A navigation interrupted the evaluation.
	}
	if got != "true" {
		p.t.Fatalf("timed out waiting until %s (%s); page text:\n%s", what, got, p.eval(`document.body.innerText`))
	}
}

// waitForText waits until the page contains text.
func (p *tab) waitForText(text string) {
	p.t.Helper()
	quoted, _ := json.Marshal(text)
	p.until("shows "+text, `document.body.innerText.includes(`+string(quoted)+`)`)
}

// press types the keys in order. Each key is a character or "Enter".
func (p *tab) press(keys ...string) {
	p.t.Helper()
	for _, key := range keys {
		down := map[string]any{"type": "keyDown", "key": key}
		if key == "Enter" {
			down["text"], down["windowsVirtualKeyCode"] = "\r", 13
		} else {
			down["text"] = key
		}
		p.call(p.session, "Input.dispatchKeyEvent", down, nil)
		p.call(p.session, "Input.dispatchKeyEvent", map[string]any{"type": "keyUp", "key": key}, nil)
	}
}

// screenshot saves an image of the page at the given size, in light or dark mode.
func (p *tab) screenshot(file string, width, height int, dark bool) {
	p.t.Helper()
	scheme := map[bool]string{false: "light", true: "dark"}[dark]
	p.call(p.session, "Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
	p.call(p.session, "Emulation.setEmulatedMedia", map[string]any{"features": []any{map[string]string{"name": "prefers-color-scheme", "value": scheme}}}, nil)
	p.eval(`new Promise(done => setTimeout(done, 150))`)
	var shot struct{ Data string }
	p.call(p.session, "Page.captureScreenshot", map[string]any{"format": "png"}, &shot)
	data, err := base64.StdEncoding.DecodeString(shot.Data)
	if err == nil {
		err = os.WriteFile(file, data, 0o644)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}
