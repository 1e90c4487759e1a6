package webui_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode"
)

// pageHelpers runs in every page before the UI. It records errors, violations of the content security
// policy and the size of responses, and defines the functions that the tests' expressions use.
const pageHelpers = `
window.faults = [];
addEventListener('error', event => faults.push(event.message ?? 'failed to load ' + (event.target.src ?? event.target.href)), true);
addEventListener('unhandledrejection', event => faults.push(String(event.reason)));
addEventListener('securitypolicyviolation', event => faults.push('policy violation: ' + event.violatedDirective));
console.error = error => faults.push(error.stack ?? String(error));
performance.setResourceTimingBufferSize(100000);
window.$ = selector => document.querySelector(selector);
window.$$ = selector => [...document.querySelectorAll(selector)];
window.textOf = element => (element?.innerText ?? '').replace(/\s+/g, ' ').trim();
window.messages = []; // A message disappears after a few seconds, so tests look for it here.
new MutationObserver(() => {
	const text = $('.toast')?.textContent;
	if (text && text !== messages.at(-1)) messages.push(text);
}).observe(document, {subtree: true, childList: true, characterData: true});
window.drawnHash = null; // The URL changes before the view does. The view is drawn before the timer fires.
addEventListener('hashchange', event => setTimeout(() => drawnHash = new URL(event.newURL).hash));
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
	p.eval(`new Promise(done => {
		const before = location.href;
		addEventListener('hashchange', () => setTimeout(done), {once: true}); // The view is drawn before the timer fires.
		location.hash = ` + quote("#/"+path) + `;
		if (location.href === before) done();
	})`)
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
	if !ok || unicode.IsUpper(rune(name[0])) {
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

// confirm accepts the dialog that is about to open, and waits for the message unless it is empty.
func (p *tab) confirm(message string) {
	p.t.Helper()
	p.until("a dialog has the focus", `document.activeElement.closest('dialog[open]')`)
	p.press("Enter")
	p.until("the dialog has closed", `!$('dialog')`)
	if message != "" {
		p.reports(message)
	}
}

// reports waits for the message about an action, even if the page has already removed that message.
func (p *tab) reports(message string) {
	p.t.Helper()
	p.until("the page reports "+message, `messages.at(-1).includes(`+quote(message)+`)`)
}

// follow opens the link that a selector matches, by keyboard.
func (p *tab) follow(selector string) {
	p.t.Helper()
	p.until("the focus is on "+selector, `(e => (e.focus(), document.activeElement === e))($(`+quote(selector)+`))`)
	p.press("Enter")
}

// chooseLast selects the last option of a menu.
func (p *tab) chooseLast(name string) {
	p.t.Helper()
	p.focus(name)
	p.press("End")
}

// search enters a text in the search field at the top of the page.
func (p *tab) search(text string) {
	p.t.Helper()
	p.eval(`document.activeElement.blur()`)
	p.press("/")
	p.call(p.session, "Input.insertText", map[string]any{"text": text}, nil)
	p.press("Enter")
}

// hasInURL waits until the URL's fragment contains the texts, and its view is drawn.
func (p *tab) hasInURL(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.until("the URL contains "+text, `drawnHash === location.hash && drawnHash.includes(`+quote(text)+`)`)
	}
}

// repeat performs a gesture until an expression is true. It is for gestures that miss their target if
// new data arrives at the same time.
func (p *tab) repeat(what, expression string, gesture func()) {
	p.t.Helper()
	for deadline := time.Now().Add(patience); p.eval(expression) != "true"; gesture() {
		if time.Now().After(deadline) {
			p.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// zoom drags the mouse across a chart, until the URL has a fixed period.
func (p *tab) zoom(selector string) {
	p.t.Helper()
	p.repeat("dragging zooms into "+selector, `location.hash.includes('to=')`, func() {
		p.until("the chart is drawn", `$(`+quote(selector)+`)`)
		var x, y float64
		center := `(e => { e.scrollIntoView({block: 'center'}); const r = e.getBoundingClientRect(); return [r.x + r.width / 2, r.y + r.height / 2].join(' '); })`
		_, _ = fmt.Sscan(p.eval(center+`($(`+quote(selector)+`))`), &x, &y) // After an error, the loop tries again.
		for i, event := range []string{"mouseMoved", "mousePressed", "mouseMoved", "mouseReleased"} {
			p.call(p.session, "Input.dispatchMouseEvent", map[string]any{"type": event, "x": x + float64(i/2*60), "y": y, "button": map[bool]string{true: "left", false: "none"}[i > 0], "clickCount": 1}, nil)
		}
	})
	// A pointer that rests on a chart would replace the tooltips of later key presses.
	p.call(p.session, "Input.dispatchMouseEvent", map[string]any{"type": "mouseMoved", "x": 1, "y": 1}, nil)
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
	if offered := p.eval(string(must(json.Marshal(names))) + `.filter(name => control(name, 'body')).join(', ')`); offered != "" {
		p.t.Errorf("%s offers %s", p.eval(`location.hash`), offered)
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
