package blobstore

import (
	"fmt"
	"slices"
	"strings"
)

// The kinds of [StoreProblem].
const (
	ProblemOutage     = "outage"     // the store is failing; it is the first problem
	ProblemSpace      = "space"      // the store will be full soon
	ProblemFailover   = "failover"   // only some masters can use the store
	ProblemCollection = "collection" // garbage collection is suspended or has failed
	ProblemUploads    = "uploads"    // workers cannot use the store
)

// A StoreProblem is a condition of the store that needs an operator. All front ends display these texts.
type StoreProblem struct {
	Kind   string `json:"kind" doc:"One of outage, space, failover, collection and uploads."`
	Title  string `json:"title"`  // A one-line summary.
	Detail string `json:"detail"` // The cause or the consequences.
	Remedy string `json:"remedy"` // What an operator should do.
}

// Text returns the title and the detail.
func (p StoreProblem) Text() string { return p.Title + ": " + p.Detail }

const budgetRemedy = `raise the budget with "mw store set --budget", or remove old tasks with "mw rm"`

var remedies = map[string]string{
	StateFull:        `add space, or remove old tasks with "mw rm"`,
	StateUnwritable:  "give the masters write access to the store",
	StateMissing:     `mount or restore the store, or start a master that has it; if it is lost, run "mw store set --new" with its location`,
	StateUnavailable: "check that a master is running, can reach the store and has permission to use it",
}

func (h *StoreHealth) add(kind, title, detail, remedy string) {
	h.Problems = append(h.Problems, StoreProblem{kind, title, detail, remedy})
}

func (h StoreHealth) budgetText() string {
	return fmt.Sprintf("%s of its budget of %s are in use", SizeText(h.Used), SizeText(h.Budget))
}

// addRisks adds the problems of a store that works.
func (h *StoreHealth) addRisks() {
	const almostFull = "the blob store is almost full"
	if h.Budget > 0 && h.Used >= h.Budget-h.Budget/10 {
		h.add(ProblemSpace, almostFull, h.budgetText(), budgetRemedy)
	}
	if slices.ContainsFunc(h.Masters, func(m StoreAccess) bool { return m.LowSpace }) {
		h.add(ProblemSpace, almostFull, "the file system of "+h.URL+" has less than 5% free", remedies[StateFull])
	}
	const share = "give every master access, through a shared file system or S3, so that the store survives a failover"
	var lacking []string
	for _, m := range h.Masters {
		if m.State == StateMissing && strings.HasPrefix(h.URL, "/") {
			lacking = append(lacking, m.Host)
		} else if m.Error != "" {
			h.add(ProblemFailover, fmt.Sprintf("the blob store is %s for the master on %s", m.State, m.Host), m.Error, share)
		}
	}
	if len(lacking) > 0 {
		h.add(ProblemFailover, "the blob store is a directory that is not replicated", "it is missing on "+strings.Join(lacking, ", "), share)
	}
}

func (h *StoreHealth) addCollectionProblem(u Usage) {
	switch {
	case u.Suspended != "":
		reason, remedy := u.Suspended, `see "mw store"`
		if i := strings.LastIndex(reason, "; "); i >= 0 {
			reason, remedy = reason[:i], reason[i+2:]
		}
		h.add(ProblemCollection, "the blob store only grows", reason, remedy)
	case u.Error != "" && !h.Unreadable():
		h.add(ProblemCollection, "the blob store's last garbage collection failed", u.Error,
			`remove the cause, then run "mw store gc"`)
	}
}

// addUploadProblem summarizes the workers that have an error. Other pending uploads are in progress.
func (h *StoreHealth) addUploadProblem() {
	failing := slices.DeleteFunc(slices.Clone(h.Pending), func(w StoreUploads) bool { return w.Error == "" })
	if len(failing) == 0 {
		return
	}
	title := "worker " + failing[0].Worker
	if len(failing) > 1 {
		title += fmt.Sprintf(" and %d more", len(failing)-1)
	}
	title += " cannot use the blob store"
	if text := uploadsText(failing); text != "" {
		title += ", with " + text
	}
	h.add(ProblemUploads, title, failing[0].Error,
		"restore access to the store, and keep the workers' data directories until the uploads have finished")
}

// PendingText describes the workers' pending uploads. It is empty if there are none.
func (h StoreHealth) PendingText() string { return uploadsText(h.Pending) }

func uploadsText(workers []StoreUploads) string {
	var total StoreUploads
	for _, w := range workers {
		total.Blobs, total.Bytes = total.Blobs+w.Blobs, total.Bytes+w.Bytes
	}
	switch total.Blobs {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("1 pending upload (%s)", SizeText(total.Bytes))
	}
	return fmt.Sprintf("%d pending uploads (%s)", total.Blobs, SizeText(total.Bytes))
}
