// Package top is the terminal UI behind "mw top". It displays live tables and runs actions on their
// rows. It does not depend on the queue: the caller defines the tables and key bindings.
//
//	sheets := []top.Sheet{{Name: "running", Columns: …, Actions: …}}
//	err := top.Run(ctx, top.Config{Sheets: sheets, Look: look})
//
// # Design
//
//	terminal ── keys ──► Screen ── lines ──► terminal
//	Look ────── Data ──►   │
//	                       └── action ──► Action.Do, in a goroutine of its own ── what it writes ──► Screen
//
// A [Screen] is pure: it takes keys, data and text, and returns lines and actions. [Run] owns the
// terminal and the only loop that uses the Screen. It restores the terminal on exit, even after a
// panic.
//
// All text is untrusted, so control sequences are neutralized; see [Clean] and [Output]. Color is
// never the only indicator of a state.
package top
