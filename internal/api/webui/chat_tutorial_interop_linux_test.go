package webui_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver/reference"
)

var chatPicture = flag.String("chat-picture", "", "save the chat tutorial's page in this PNG `file`")

// TestInteropAgentTutorialCommands runs the shell blocks of docs/tutorials/chat-agent.md, except for the installation.
func TestInteropAgentTutorialCommands(t *testing.T) {
	t.Parallel()
	b, f := newBrowser(t), newChatFiles(t)
	api, model, app := reference.FreeAddr(t), reference.FreeAddr(t), reference.FreeAddr(t)
	port := func(addr string) string { return addr[strings.LastIndex(addr, ":")+1:] }
	page := strings.NewReplacer("7181", port(api), "8001", port(model), "8000", port(app)).
		Replace(string(must(os.ReadFile("../../../docs/tutorials/chat-agent.md"))))
	_, page, _ = strings.Cut(page, "\n## Start the application\n")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(page, -1)

	shell := f.command("bash -e", "MW_DATA="+t.TempDir(), "MW_DEV_LISTEN=127.0.0.1:0", "MW_DEV_API_LISTEN="+api,
		"MW_SESSION_TIMEOUT=40s", "SECONDS_PER_WORD=0")
	terminal := must(shell.StdinPipe())
	log := f.start("shell", shell)
	c := &cluster{t: t}
	next := func(want string) {
		t.Helper()
		must(fmt.Fprintf(terminal, "%secho left: %d\n", blocks[0][1], len(blocks)))
		c.awaitFile(log, fmt.Sprintf("(?s)%s.*left: %d\n$", want, len(blocks)))
		blocks = blocks[1:]
	}

	next("")
	next("")
	c.awaitFile(filepath.Join(f.dir, "model.log"), "Running on")
	c.awaitFile(filepath.Join(f.dir, "app.log"), "Running on")
	p := b.openChat("http://" + app)
	p.ask("Hello")
	p.finished("Hello", mockAnswer("Hello"))

	p.ask("Refund order 17")
	p.shows(`refund {"order": 17}`)
	next("suspended")
	p.use("section:last-of-type: Approve")
	p.finished("Refund order 17", mockRequest, "Order 17 was refunded.", mockThanks)
	next("refunded 17")

	next("") // Replaces the worker.
	next("") // Lowers the quota.
	p.ask("Too much")
	p.shows("Waiting for the model")
	next("tokens")
	p.finished("Too much", mockAnswer("Too much"))
	if len(blocks) > 0 {
		t.Errorf("the test does not run %q", blocks[0][1])
	}
}

// TestInteropAgentTutorialOnACluster runs the files of docs/tutorials/chat-agent.md with tokens and three masters.
// To renew the tutorial's picture, add -chat-picture ../../../docs/pictures/chat.png.
func TestInteropAgentTutorialOnACluster(t *testing.T) {
	t.Parallel()
	b, c := newBrowser(t), newChat(t)
	p := b.openChat(c.url)
	var transcript []string
	finished := func(paragraphs ...string) {
		t.Helper()
		p.finished(paragraphs...)
		transcript = append(transcript, paragraphs...)
	}

	t.Log("a reload")
	p.ask("Reload")
	call := c.nextCall()
	p.drafts(call.release(4))
	p.reload()
	p.drafts(call.sent)
	p.drafts(call.release(4))
	call.finish()
	finished("Reload", mockAnswer("Reload"))

	t.Log("a killed worker")
	p.ask("Kill the worker")
	call = c.nextCall()
	p.drafts(call.release(8))
	c.replaceWorker()
	call = c.nextCall()
	p.drafts(call.release(3))
	p.reload() // The stream has the pieces of both attempts.
	p.drafts(call.release(9))
	call.finish()
	finished("Kill the worker", mockAnswer("Kill the worker"))

	t.Log("killed masters") // One of them is active, and each connection uses one of them.
	p.ask("Kill the masters")
	call = c.nextCall()
	p.drafts(call.release(3))
	for _, master := range c.masters {
		call.release(2) // These words may be in transit.
		must(0, master.Kill())
		p.drafts(call.release(2))
		must(0, master.Start())
		c.awaitMasters()
	}
	call.finish()
	finished("Kill the masters", mockAnswer("Kill the masters"))
	if want := len(transcript) - 1; len(call.Messages) != want {
		t.Errorf("the prompt has %d messages, want the whole chat of %d", len(call.Messages), want)
	}

	t.Log("approvals")
	for _, decision := range []struct{ question, button, outcome string }{
		{"Refund order 17", "Approve", "Order 17 was refunded."},
		{"Refund order 18", "Reject", "The user rejected the refund."},
	} {
		p.ask(decision.question)
		c.nextCall().finish()
		p.focus("section:last-of-type: " + decision.button)
		c.replaceWorker()
		p.reload()
		p.use("section:last-of-type: " + decision.button)
		c.nextCall().finish()
		finished(decision.question, mockRequest, decision.outcome, mockThanks)
	}
	if ledger := string(must(os.ReadFile(filepath.Join(c.files.dir, "ledger")))); ledger != "refunded 17\n" {
		t.Errorf("the ledger is %q, want one refund of order 17", ledger)
	}

	t.Log("Stop")
	p.ask("Stop")
	call = c.nextCall()
	p.drafts(call.release(5))
	other := b.openChat(c.url)
	stop := "/turns/" + c.as("alice", "ps", "--handler", "agent.answer", "--state", "waiting", "-o", "id") + "/stop"
	if status := other.eval(`fetch(` + quote(stop) + `, {method: 'POST'}).then(r => r.status)`); status != "404" {
		t.Errorf("another user's POST %s has the status %s, want 404", stop, status)
	}
	p.use("section:last-of-type: Stop")
	receive(t, "the worker closes the model's connection", call.closed)
	finished("Stop", call.sent, "cancelled")

	t.Log("the quota") // A call needs about 650 tokens. The window is a day, so that it cannot end during the test.
	c.mw("limit", "rm", "tokens")
	c.mw("limit", "set", "tokens", "1000/d")
	other.ask("Within the quota")
	call = c.nextCall()
	const backlog = 3
	for i := range backlog {
		other.ask(fmt.Sprint("Backlog ", i))
	}
	call.finish()
	third := b.openChat(c.url)
	third.ask("Over the quota")
	third.shows("Waiting for the model")
	for _, id := range strings.Fields(c.as("alice", "ps", "--handler", "agent.call_model", "--state", "waiting", "-o", "id")) {
		c.eventually(`tokens`, "explain", id)
	}
	if len(c.calls) > 0 {
		t.Fatal("the model was called although the quota is used up")
	}
	c.mw("limit", "set", "tokens", "2300/d") // Two more calls fit, and each tenant gets one of them.
	c.nextCall().finish()
	c.nextCall().finish()
	third.finished("Over the quota", mockAnswer("Over the quota"))
	other.shows("Waiting for the model")
	c.mw("limit", "set", "tokens", "100000/m")
	for range backlog - 1 {
		c.nextCall().finish()
	}
	other.finished("Backlog 2", mockAnswer("Backlog 2"))

	p.reload()
	p.until("the page has the whole chat once", `paragraphs('main') === `+quote(strings.Join(transcript, "\n")))
	if len(c.calls) > 0 {
		t.Errorf("the model got %d extra calls", len(c.calls))
	}
	if *chatPicture != "" {
		p = b.openChat(c.url)
		p.ask("Hello")
		c.nextCall().finish()
		p.finished("Hello", mockAnswer("Hello"))
		p.ask("Refund order 17")
		c.nextCall().finish()
		p.focus("section:last-of-type: Approve")
		p.screenshot("main", *chatPicture)
	}
}

// The answers of the tutorial's mock.
const mockRequest, mockThanks = "I need your approval for that.", "Is there anything else?"

func mockAnswer(question string) string {
	return `You wrote "` + question + `". I am only a mock, but I write slowly, so that you have enough time to ` +
		"reload the page, kill the worker or press Stop before this sentence ends."
}

// chatFiles is a copy of the tutorial's directory.
type chatFiles struct {
	t   *testing.T
	dir string
	env []string
}

func newChatFiles(t *testing.T) chatFiles {
	python := testenv.Conda(t, "chat-agent", "flask", "python=3.13", "flask", "openai")
	root, dir := must(filepath.Abs("../../..")), t.TempDir()
	must(0, os.CopyFS(dir, os.DirFS(filepath.Join(root, "python/examples/chat"))))
	path := strings.Join([]string{filepath.Join(root, "bin"), filepath.Dir(python), os.Getenv("PATH")}, ":")
	return chatFiles{t, dir, []string{"PATH=" + path, "HOME=" + dir, "PYTHONPATH=" + filepath.Join(root, "python/src")}}
}

func (f chatFiles) command(line string, env ...string) *exec.Cmd {
	cmd := exec.Command("env", append(env, strings.Fields(line)...)...)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = f.dir, f.env, &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

// start runs a command until the test ends, and returns the path of its log.
func (f chatFiles) start(name string, cmd *exec.Cmd) string {
	log := must(os.CreateTemp(f.dir, name+"-*.log"))
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	must(0, cmd.Start())
	f.t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		if f.t.Failed() {
			f.t.Logf("%s:\n%s", name, must(os.ReadFile(log.Name())))
		}
	})
	return log.Name()
}

// A chat is the tutorial's application on a cluster. A proxy holds back the words of the tutorial's mock, so that
// the test can act in the middle of an answer.
type chat struct {
	*cluster
	files  chatFiles
	url    string
	env    []string
	worker *exec.Cmd
	calls  chan *modelCall
}

func newChat(t *testing.T) *chat {
	third := reference.FreeAddr(t)
	c := &chat{
		cluster: newCluster(t, map[string]string{"m3": "--api-listen " + third}),
		files:   newChatFiles(t),
		calls:   make(chan *modelCall, 100),
	}
	c.masters, c.urls = append(c.masters, must(c.StartMaster("m3"))), append(c.urls, "http://"+third)
	c.awaitMasters()
	c.tokens["worker"] = c.mw("token", "create", "worker", "--role", "worker")
	c.mw("limit", "set", "tokens", "100000/m")
	c.mw("limit", "set", "tenant:*", "2")

	mock := c.flask("mock_model", "SECONDS_PER_WORD=0")
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { c.proxy(w, r, mock) }))
	t.Cleanup(proxy.Close)
	c.env = []string{
		"MW_URL=" + strings.Join(c.urls, ","),
		"OPENAI_BASE_URL=" + proxy.URL + "/v1", "OPENAI_API_KEY=mock", "MODEL=mock",
	}
	c.replaceWorker()
	c.url = c.flask("app", append(c.env, "MW_TOKEN="+c.tokens["alice"])...)
	return c
}

// awaitMasters waits until every master serves the API.
func (c *chat) awaitMasters() {
	c.t.Helper()
	for _, url := range c.urls {
		c.output(c.command([]string{"MW_URL=" + url, "MW_TOKEN=" + c.tokens["alice"]}, "ps"))
	}
}

// flask starts a module's web server, and returns its URL.
func (c *chat) flask(module string, env ...string) string {
	c.t.Helper()
	return c.awaitFile(c.files.start(module, c.files.command("flask --app "+module+" run --port 0", env...)), `http://[\d.:]+\b`)
}

// replaceWorker kills the worker, if there is one, and starts another.
func (c *chat) replaceWorker() {
	if c.worker != nil {
		must(0, c.worker.Process.Kill())
	}
	c.worker = c.files.command("python -m mwqueue worker agent --pool thread --concurrency 20",
		append(c.env, "MW_TOKEN="+c.tokens["worker"])...)
	c.files.start("worker", c.worker)
}

// A modelCall is a request to the model, whose response the test releases.
type modelCall struct {
	Messages []json.RawMessage

	events []string // The server-sent events that are still held back.
	sent   string   // The text of the released events.
	out    chan string
	closed <-chan struct{}
}

func (c *chat) proxy(w http.ResponseWriter, r *http.Request, mock string) {
	body := string(must(io.ReadAll(r.Body)))
	response := must(http.Post(mock+r.URL.Path, "application/json", strings.NewReader(body)))
	defer response.Body.Close()
	events := strings.SplitAfter(string(must(io.ReadAll(response.Body))), "\n\n")
	call := &modelCall{events: events, out: make(chan string, len(events)), closed: r.Context().Done()}
	must(0, json.Unmarshal([]byte(body), call))
	c.calls <- call

	w.Header().Set("Content-Type", response.Header.Get("Content-Type"))
	for range events {
		select {
		case event := <-call.out:
			_, _ = io.WriteString(w, event)
			_ = http.NewResponseController(w).Flush()
		case <-call.closed:
			return
		}
	}
}

func (c *chat) nextCall() *modelCall {
	c.t.Helper()
	return receive(c.t, "the model is called", c.calls)
}

// release sends the next events, and returns the whole text that was sent.
func (m *modelCall) release(n int) string {
	for _, event := range m.events[:n] {
		var chunk struct {
			Choices [1]struct{ Delta struct{ Content string } }
		}
		_ = json.Unmarshal([]byte(strings.TrimPrefix(event, "data: ")), &chunk) // The last event is not JSON.
		m.sent += chunk.Choices[0].Delta.Content
		m.out <- event
	}
	m.events = m.events[n:]
	return m.sent
}

func (m *modelCall) finish() { m.release(len(m.events)) }

func receive[T any](t *testing.T, what string, from <-chan T) T {
	t.Helper()
	select {
	case value := <-from:
		return value
	case <-time.After(patience):
		t.Fatalf("timed out waiting until %s", what)
		panic("unreachable")
	}
}

// A chatTab shows the tutorial's page.
type chatTab struct{ *tab }

func (b *browser) openChat(url string) chatTab {
	p := chatTab{b.open("about:blank")}
	p.call(p.session, "Page.addScriptToEvaluateOnNewDocument", map[string]any{
		"source": `window.paragraphs = within => $$(within + ' p').filter(p => p.checkVisibility()).map(textOf).filter(Boolean).join('\n')`,
	}, nil)
	p.navigate(url)
	return p
}

func (p chatTab) ask(question string) {
	p.t.Helper()
	p.fill("Question", question)
	p.press("Enter")
	p.until("the page shows the question", `textOf($('section:last-of-type .user')) === `+quote(question))
}

func (p chatTab) reload() {
	p.t.Helper()
	p.checkFaults()
	p.eval(`window.stale = true`)
	p.call(p.session, "Page.reload", nil, nil)
	p.until("the page has reloaded", `!window.stale && document.readyState === 'complete'`)
}

// drafts waits until the last turn shows only its question and an unfinished answer.
func (p chatTab) drafts(text string) {
	p.t.Helper()
	p.until("the answer is "+text, `paragraphs('section:last-of-type').split('\n').slice(1).join() === `+quote(text))
}

// finished waits until the last turn has ended with exactly these paragraphs.
func (p chatTab) finished(paragraphs ...string) {
	p.t.Helper()
	want := quote(strings.Join(paragraphs, "\n"))
	p.until("the turn ends as "+want, `$('section:last-of-type .stop').hidden && paragraphs('section:last-of-type') === `+want)
	p.checkFaults()
}
