package webui_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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
	t testing.TB
	*pipe
}

// in returns the browser for a subtest.
func (b *browser) in(t testing.TB) *browser { return &browser{t, b.pipe} }

// patience limits every wait.
const patience = time.Minute

type pipe struct {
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
	// Another test may be installing the browser. It is then on the PATH before its libraries are unpacked.
	program, err := exec.LookPath("chromium")
	if err != nil || program == chromium {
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
		"--ignore-certificate-errors", "--disable-sync", "--disable-dev-shm-usage", "--hide-scrollbars", "--remote-debugging-pipe", "--user-data-dir=" + t.TempDir(), "about:blank",
	}
	if os.Geteuid() == 0 {
		args = append([]string{"--no-sandbox"}, args...) // Chromium refuses to start as root with its sandbox.
	}
	cmd := exec.Command(program, args...)
	cmd.ExtraFiles = []*os.File{theirs, theirsToo} // File descriptors 3 and 4 in the child.
	// With a pipe as stderr, Wait also waits for the child processes, which write to the profile's directory.
	cmd.Stderr, cmd.WaitDelay = io.Discard, patience
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	theirs.Close()
	theirsToo.Close()
	b := &browser{t, &pipe{to: to, waiting: make(map[int]chan reply)}}
	go b.read(from) // Ends when the browser exits.
	t.Cleanup(func() {
		to.Close() // This makes Chromium exit. With Browser.close, it could exit before it has responded.
		_ = cmd.Wait()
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
	case <-time.After(2 * patience):
		return errors.New("no answer")
	}
}

// A tab shows one page, in a browser profile of its own.
type tab struct {
	*browser
	profile, session string
}

// open shows a page until the test ends.
func (b *browser) open(url string) *tab {
	b.t.Helper()
	var ids struct{ BrowserContextID, TargetID, SessionID string }
	b.call("", "Target.createBrowserContext", nil, &ids)
	b.t.Cleanup(func() {
		b.call("", "Target.disposeBrowserContext", map[string]any{"browserContextId": ids.BrowserContextID}, nil)
	})
	b.call("", "Target.createTarget", map[string]any{"url": "about:blank", "browserContextId": ids.BrowserContextID}, &ids)
	b.call("", "Target.attachToTarget", map[string]any{"targetId": ids.TargetID, "flatten": true}, &ids)
	p := &tab{b, ids.BrowserContextID, ids.SessionID}
	p.call(p.session, "Page.enable", nil, nil)
	p.call(p.session, "Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": pageHelpers}, nil)
	p.call(p.session, "Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true}, nil)
	p.emulate(1360, false)
	p.navigate(url)
	return p
}

func (p *tab) navigate(url string) {
	p.t.Helper()
	p.call(p.session, "Page.navigate", map[string]any{"url": url}, nil)
}

// emulate sets the width of the window and the color scheme.
func (p *tab) emulate(width int, dark bool) {
	p.t.Helper()
	scheme := map[bool]string{false: "light", true: "dark"}[dark]
	p.call(p.session, "Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false}, nil)
	p.call(p.session, "Emulation.setEmulatedMedia", map[string]any{"features": []any{map[string]string{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// downloadTo makes the tab save downloads in a directory, and returns that directory.
func (p *tab) downloadTo(dir string) string {
	p.t.Helper()
	p.call("", "Browser.setDownloadBehavior", map[string]any{"behavior": "allow", "downloadPath": dir, "browserContextId": p.profile}, nil)
	return dir
}

// screenshot saves a picture of one element of the page, with a small margin.
func (p *tab) screenshot(selector, file string) {
	p.t.Helper()
	var clip map[string]float64
	must(0, json.Unmarshal([]byte(p.eval(`(r => JSON.stringify({x: r.x + scrollX - 8, y: r.y + scrollY - 8, width: r.width + 16, height: r.height + 16, scale: 1}))($(`+
		quote(selector)+`).getBoundingClientRect())`)), &clip))
	var picture struct{ Data []byte }
	p.call(p.session, "Page.captureScreenshot", map[string]any{"clip": clip, "captureBeyondViewport": true}, &picture)
	must(0, os.WriteFile(file, picture.Data, 0o644))
}

// cookies returns the cookies of the tab's profile, for all paths.
func (p *tab) cookies() []any {
	p.t.Helper()
	var r struct{ Cookies []any }
	p.call("", "Storage.getCookies", map[string]any{"browserContextId": p.profile}, &r)
	return r.Cookies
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
	look := `new Promise(done => {
		const end = performance.now() + ` + fmt.Sprint(patience.Milliseconds()) + `;
		(function look() {
			let is = false;
			try { is = ` + expression + ` } catch {}
			if (is) done(true); else if (performance.now() > end) done(false); else setTimeout(look, 15);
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
		p.t.Fatalf("timed out waiting until %s (%s); page text:\n%s", what, got, p.eval(`[location.href, document.body.innerText, ...faults].join("\n")`))
	}
}

// keyCodes has the special keys that tests press.
var keyCodes = map[string]int{"Enter": 13, "Escape": 27, " ": 32, "End": 35, "ArrowLeft": 37, "ArrowRight": 39}

// press types the keys in order. Each key is a character or a name from keyCodes.
func (p *tab) press(keys ...string) {
	p.t.Helper()
	for _, key := range keys {
		event := map[string]any{"type": "keyDown", "key": key, "windowsVirtualKeyCode": keyCodes[key]}
		if text := strings.Replace(key, "Enter", "\r", 1); len(text) == 1 {
			event["text"] = text
		}
		p.call(p.session, "Input.dispatchKeyEvent", event, nil)
		event["type"] = "keyUp"
		p.call(p.session, "Input.dispatchKeyEvent", event, nil)
	}
}
