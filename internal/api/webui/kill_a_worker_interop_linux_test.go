package webui_test

import (
	"flag"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/testbed"
	"github.com/mwqueue/mw/task"
)

var picture = flag.String("picture", "", "save the job's timeline in this PNG `file`")

// tutorialCommands returns the first shell block of a section of "Getting started".
func tutorialCommands(t *testing.T, heading string) string {
	t.Helper()
	_, section, hasSection := strings.Cut(string(must(os.ReadFile("../../../docs/guides/getting-started.md"))), "\n## "+heading+"\n")
	_, block, hasBlock := strings.Cut(section, "```sh\n")
	if !hasSection || !hasBlock {
		t.Fatalf("the tutorial has no commands under %q", heading)
	}
	block, _, _ = strings.Cut(block, "```")
	return block
}

// TestInteropBrowserKillAWorker follows "Getting started" on three hosts with systemd. To renew the README's picture, add
// -picture ../../../docs/pictures/timeline.png.
func TestInteropBrowserKillAWorker(t *testing.T) {
	t.Parallel()
	bed := testbed.New(t, testbed.Config{Systemd: true})
	first := bed.AddHost("node-1")
	token := regexp.MustCompile(`mwjoin_server\S+`).FindString(first.Run("mw cluster init --systemd -- --slots 4 2>&1"))
	for _, name := range []string{"node-2", "node-3"} {
		bed.AddHost(name).Run("mw cluster join --systemd " + token + " -- --slots 4")
	}
	first.Await(`test "$(mw workers | grep -c alive)" = 3`)
	first.Run(tutorialCommands(t, "Create the logs and the script"))

	began := time.Now()
	first.Run(tutorialCommands(t, "Kill a worker during the job"))
	ended := time.Now()

	id := must(task.ParseID(first.Run("mw ps -o id"))).Short()
	first.Run("mw files " + id + " -C out; for day in $(seq 6); do sh errors.sh logs/day$day.log | cmp - out/day$day.txt; done")
	status, events := first.Run("mw status "+id), first.Run("mw events")
	interrupted := regexp.MustCompile(`interrupted +(\S+) on node-1-\w+ at .* \(worker died.*\), repeated on node-`).FindAllStringSubmatch(status, -1)
	if len(interrupted) == 0 {
		t.Fatalf("no element was interrupted:\n%s", status)
	}

	link := must(url.Parse(first.Run("mw ui --print")))
	link.Host = first.Forward(link.Port()) // Every master serves the UI.
	p := newBrowser(t).open(link.String())
	p.until("the UI has started", `$('.shell') && !location.href.includes('token')`)
	p.visit("timeline?" + url.Values{"from": {began.Format(time.RFC3339Nano)}, "to": {ended.Add(time.Second).Format(time.RFC3339Nano)}}.Encode())
	p.until("the restart does not hide the death", `$$('.mark text').some(label => label.textContent === 'died') && $$('.mark.done').length > 0`)
	p.until("an arrow leads from each interrupted element", fmt.Sprintf(
		`$$('.attempt.warning').length === %d && $$('.move').length === %[1]d && $$('.attempt.done').length === 6`, len(interrupted)))
	for _, match := range interrupted {
		p.shows("element " + match[1] + " from node-1")
		if element := regexp.QuoteMeta(match[1]); !regexp.MustCompile(`(?s)interrupted +` + element + ` +on node-1-.*repeated +` + element + ` `).MatchString(events) {
			t.Errorf("the events lack the element %s:\n%s", match[1], events)
		}
	}
	if *picture != "" {
		p.screenshot("#timeline", *picture)
	}

	p.visit("tasks/"+id, "6 done")
	p.rows("Interrupted attempts", len(interrupted))
	p.follow(`#interruptions a[href="#/tasks/` + interrupted[0][1] + `"]`)
	p.shows("Element "+interrupted[0][1], "worker died")
	p.checkFaults()
}
