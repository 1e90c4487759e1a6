package webui_test

import (
	"encoding/json"
	"fmt"
	"strings"
)

// pageHelpers runs in every page before the UI. It records errors, violations of the content security
// policy and the size of responses, and defines the functions that the tests' expressions use.
const pageHelpers = `
window.faults = [];
addEventListener('error', event => faults.push(event.message));
addEventListener('unhandledrejection', event => faults.push(String(event.reason)));
addEventListener('securitypolicyviolation', event => faults.push('policy violation: ' + event.violatedDirective));
console.error = error => faults.push(error.stack ?? String(error));
performance.setResourceTimingBufferSize(100000);
window.$ = selector => document.querySelector(selector);
window.$$ = selector => [...document.querySelectorAll(selector)];
window.textOf = element => (element?.innerText ?? '').replace(/\s+/g, ' ').trim();
window.control = (name, within) => $$((within || ($('dialog[open]') ? 'dialog' : 'main')) + ' :is(a, button, input, select, textarea)')
	.find(e => e.checkVisibility() && [textOf(e), e.ariaLabel, textOf(e.closest('label')?.querySelector('span'))].includes(name));
`

func quote(text string) string { return string(must(json.Marshal(text))) }

// signIn opens the UI through a sign-in link, with an empty browser profile.
func (b *browser) signIn(url, token string) *tab {
	b.t.Helper()
	p := b.open(url + "/#token=" + token)
	p.until("the UI has started", `$('.shell') && !location.href.includes('token')`)
	return p
}

// visit opens a view by its URL, and waits until it contains the texts.
func (p *tab) visit(path string, texts ...string) {
	p.t.Helper()
	p.eval(`new Promise(done => { location.hash = ` + quote("#/"+path) + `; setTimeout(done); })`)
	p.shows(texts...)
}

// shows waits until the page contains the texts.
func (p *tab) shows(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.until("the page shows "+text, `textOf(document.body).includes(`+quote(text)+`)`)
	}
}

// focus moves the focus to the control with the given name. It fails if the Tab key cannot reach the
// control. A name of the form "SELECTOR: NAME" restricts the search.
func (p *tab) focus(name string) {
	p.t.Helper()
	within, rest, ok := strings.Cut(name, ": ")
	if !ok {
		within, rest = "", name
	}
	p.until("the focus is on "+name, fmt.Sprintf(`(e => (e.focus(), e.tabIndex >= 0 && document.activeElement === e))(control(%s, %s))`, quote(rest), quote(within)))
}

// use activates links and buttons by keyboard, one after the other.
func (p *tab) use(names ...string) {
	p.t.Helper()
	for _, name := range names {
		p.focus(name)
		p.press("Enter")
	}
}

// confirm accepts the dialog that is about to open, and waits for the message.
func (p *tab) confirm(message string) {
	p.t.Helper()
	p.until("a dialog has the focus", `document.activeElement.closest('dialog[open]')`)
	p.press("Enter")
	p.until("the dialog has closed", `!$('dialog')`)
	p.shows(message)
}

// fill replaces the texts of fields. Its arguments are pairs of a name and a text.
func (p *tab) fill(pairs ...string) {
	p.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		p.focus(pairs[i])
		p.eval(`document.activeElement.select()`)
		p.call(p.session, "Input.insertText", map[string]any{"text": pairs[i+1]}, nil)
	}
}

// lacks fails if the page offers one of the controls.
func (p *tab) lacks(names ...string) {
	p.t.Helper()
	for _, name := range names {
		if p.eval(`Boolean(control(`+quote(name)+`, 'body'))`) != "false" {
			p.t.Errorf("%s offers %q", p.eval(`location.hash`), name)
		}
	}
}

// rows waits until a table has the given number of rows.
func (p *tab) rows(label string, n int) {
	p.t.Helper()
	p.until(fmt.Sprintf("the table %s has %d rows", label, n), fmt.Sprintf(`$$('[aria-label=%q]:not(.stale) tbody tr').length === %d`, label, n))
}

// checkFaults fails if the page had an error, or has loaded anything from another origin.
func (p *tab) checkFaults() {
	p.t.Helper()
	if faults := p.eval(`[...faults, ...performance.getEntriesByType('resource').map(r => r.name).filter(url => !url.startsWith(location.origin))].join('\n')`); faults != "" {
		p.t.Errorf("the page has faults:\n%s", faults)
	}
}

// checkAccessibility runs axe-core, which must have been loaded, and fails on serious violations.
func (p *tab) checkAccessibility() {
	p.t.Helper()
	violations := p.eval(`axe.run({resultTypes: ['violations'], preload: false}).then(result => result.violations.filter(v => ['serious', 'critical'].includes(v.impact))
		.map(v => v.id + ': ' + v.nodes[0].html.slice(0, 200) + '\n' + v.nodes[0].failureSummary).join('\n'))`)
	if violations != "" {
		p.t.Errorf("axe-core on %s:\n%s", p.eval(`location.hash`), violations)
	}
}
