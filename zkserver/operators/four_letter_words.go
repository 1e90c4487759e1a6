package operators

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
)

// A word describes a four-letter word command. A client sends the word instead of a handshake and
// receives a text response. See the ZooKeeper Administrator's Guide, "The Four Letter Words".
type word struct {
	need  Need
	write func(*bufio.Writer, *Report)
	reset func(Source) // called before the Report is requested

	always bool // also available while the server is not serving clients
}

var words = map[string]word{
	"conf": {write: writeConf, need: NeedSizes},
	"cons": {write: writeCons, need: NeedConns},
	"crst": {write: literal("Connection stats reset.\n"), reset: Source.ResetConns},
	"dirs": {write: writeDirs, need: NeedSizes},
	"dump": {write: writeDump, need: NeedSessions | NeedConns},
	"envi": {write: writeEnvi, need: NeedEnv, always: true},
	"hash": {write: literal("")}, // "hash" lists tree digests. It is empty, as in Apache ZooKeeper with digests disabled.
	"isro": {write: writeReadOnly, always: true},
	"lead": {write: literal(""), always: true}, // an ensemble command; always empty in mw
	"mntr": {write: writeMonitor},
	"ruok": {write: literal("imok"), always: true},
	"srst": {write: literal("Server stats reset.\n"), reset: Source.ResetServer},
	"srvr": {write: writeServer},
	"stat": {write: writeStat, need: NeedConns},
	"wchc": {write: writeWatchesBySession, need: NeedWatches},
	"wchp": {write: writeWatchesByPath, need: NeedWatches},
	"wchs": {write: writeWatchSummary},
}

// unsupported lists the Apache ZooKeeper words that are recognized but always rejected.
var unsupported = []string{"gtmk", "stmk"}

// IsWord reports whether s, the first four bytes of a connection, is a four-letter word. It
// includes unsupported words.
func IsWord(s string) bool {
	_, ok := words[s]
	return ok || slices.Contains(unsupported, s)
}

// IsCostly reports whether the response to a word grows with the number of connections, sessions or
// watches.
func IsCostly(s string) bool { return words[s].need&(NeedConns|NeedWatches|NeedSessions) != 0 }

// A Whitelist is the set of enabled four-letter words.
type Whitelist map[string]bool

// NewWhitelist builds a whitelist from list, in which "*" enables all words. It also returns the
// entries that are not supported words.
func NewWhitelist(list []string) (w Whitelist, unknown []string) {
	w = make(Whitelist)
	for _, s := range list {
		switch _, ok := words[s]; {
		case s == "*":
			for name := range words {
				w[name] = true
			}
		case ok:
			w[s] = true
		default:
			unknown = append(unknown, s)
		}
	}
	return w, unknown
}

// maxCostly limits the concurrent responses to four-letter words for which [IsCostly] is true. Such
// a response can list every watch, and the client may read it slowly.
const maxCostly = 4

// A Words value answers the four-letter word commands for a server.
type Words struct {
	allowed Whitelist
	slots   chan struct{} // semaphore for costly responses in progress
}

// NewWords returns a [Words] value that answers the listed four-letter words. See [NewWhitelist]
// for the syntax.
func NewWords(list []string) *Words {
	allowed, _ := NewWhitelist(list)
	return &Words{allowed: allowed, slots: make(chan struct{}, maxCostly)}
}

// Answer is like [Whitelist.Write], but limits the number of concurrent responses to costly words
// (see [IsCostly]). It waits for a free slot, and returns net.ErrClosed if the done channel is
// closed first.
func (w *Words) Answer(to io.Writer, name string, src Source, done <-chan struct{}) error {
	if IsCostly(name) {
		select {
		case w.slots <- struct{}{}:
			defer func() { <-w.slots }()
		case <-done:
			return net.ErrClosed
		}
	}
	return w.allowed.Write(to, name, src)
}

const notServing = "This ZooKeeper instance is not currently serving requests"

// Write writes the response to the named word, or a refusal if the word is not in the whitelist.
func (w Whitelist) Write(to io.Writer, name string, src Source) error {
	b := bufio.NewWriterSize(to, 16<<10)
	if word, ok := words[name]; ok && w[name] {
		if word.reset != nil {
			word.reset(src)
		}
		r := src.Report(word.need)
		switch {
		case name == "srvr" && r.Waiting != "":
			b.WriteString(notServing + "\nReason: " + r.Waiting + "\n")
		case !r.Serving && !word.always:
			b.WriteString(notServing + "\n")
		case r.omitsWatches(word.need):
			b.WriteString(tooManyWatches + "\n")
		default:
			word.write(b, &r)
		}
	} else {
		fmt.Fprintf(b, "%s is not executed because it is not in the whitelist.\n", name)
	}
	return b.Flush()
}
