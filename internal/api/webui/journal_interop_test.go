package webui_test

import (
	"fmt"
	"strings"
	"testing"
)

// TestInteropBrowserJournal follows a durable script on its task page, as its owner and as a viewer.
func TestInteropBrowserJournal(t *testing.T) {
	t.Parallel()
	c, b := newCluster(t, nil), newBrowser(t)
	must(c.StartWorker("w1", 1))
	id := c.as("alice", "submit", "-d", "--env", "BIN="+c.Binary(),
		`$BIN step charge -- expr 12000 + 345; $BIN receive --timeout 0s coupon; $BIN receive approval; $BIN sleep cool-off 720h`)

	p := b.signIn(c.urls[0], c.tokens["alice"])
	p.visit("tasks/"+id, "charge step done 12345", "coupon receive timed out", "approval receive waiting no timeout", "1 suspended")
	p.use("Send message")
	p.until("the topic is filled in", `$('dialog input').value === 'approval'`)
	p.fill("Value", markup)
	p.use("Send")
	p.reports("Sent a message")
	c.as("alice", "send", id, "other", "1")
	p.shows("approval receive done "+markup, "cool-off sleep waiting until", "1 unread message", "2 suspended")
	p.visit("tasks/"+c.as("alice", "submit", "-d", "--handler", "unserved"), "Send message")
	p.use("Send message")
	p.fill("Topic", "approval", "Value", "alice")
	p.use("Send")
	p.shows("The value is not JSON")
	p.fill("Value", `"alice"`)
	p.use("Send")
	p.shows("1 unread message")
	p.visit("timeline")
	p.until("the timeline shows suspensions and no failure", `$('.attempt.waiting') && !$('.attempt.failed')`)
	p.checkFaults()

	p = b.signIn(c.urls[0], c.tokens["viewer"])
	p.visit("tasks/"+id, "2 suspended")
	p.lacks("Send message")
	p.until("a notice names the sleep", `textOf($('.notice')).includes('cool-off')`)
	if text := p.eval(`textOf($('main'))`); strings.Contains(text, "12345") || strings.Contains(text, "exit code") {
		t.Errorf("a viewer sees a step's value or a failure:\n%s", text)
	}
	c.as("alice", "cancel", id)
	p.shows("This task ended with 1 unread message")
	p.checkFaults()
}

// TestInteropBrowserStepValues reads the values of a long journal, whose failed step is not on its last page.
func TestInteropBrowserStepValues(t *testing.T) {
	t.Parallel()
	c, b := newCluster(t, nil), newBrowser(t)
	must(c.StartWorker("w1", 1))
	tagged := c.file("tagged", `{"$mwqueue":1,"value":{"city":"K\u00f6ln","id":9007199254740993},"type":"trip.Stop"}`)
	answer := c.file("answer", `"`+strings.Repeat("word ", 8000)+`\nLAST-WORDS"`)
	id := c.as("alice", "submit", "-d", "--env", "BIN="+c.Binary(), fmt.Sprintf(`
		$BIN step tagged -- cat %s; $BIN step model -- cat %s; $BIN step parse -- sh -c 'exit 7'
		for n in $(seq 210); do $BIN step undo-$n -- true; done; exit 1`, tagged, answer))
	c.wait(id)

	p := b.signIn(c.urls[0], c.tokens["alice"])
	p.visit("tasks/"+id, "1 to 200 of 213 steps", "Duration")
	p.until("the failed step is open", `textOf($('#journal .details')) === '7'`)
	p.use("Value of model")
	p.shows("word LAST-WORDS")
	p.use("Value of tagged")
	p.until("the value has no tags", `textOf($('#journal .details pre')) === '{ "city": "Köln", "id": 9007199254740993 }'`)
	p.use("Show as stored")
	p.shows("trip.Stop")
	p.use("Later steps")
	p.shows("14 to 213 of 213 steps", "undo-210")
	p.checkFaults()
}

func TestInteropBrowserNamesMissingAttempts(t *testing.T) {
	t.Parallel()
	c, b := newCluster(t, nil), newBrowser(t)
	must(c.StartWorker("w1", 1))
	id := c.as("alice", "submit", "-d", "--env", "BIN="+c.Binary(),
		`echo turn $MW_ATTEMPT; while test $MW_ATTEMPT -lt 22; do $BIN sleep nap-$MW_ATTEMPT 100ms; done; $BIN receive approval`)
	c.eventually("waiting for a message", "status", id)

	p := b.signIn(c.urls[0], c.tokens["alice"])
	p.visit("tasks/"+id, "is missing: mw keeps only some")
	p.checkFaults()
}
