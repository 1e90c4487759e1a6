package api

import (
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/task"
)

// These routes manage owners, and read the audit log.
var (
	ListOwners = Call[None, Owners]{
		Name: "listOwners", Method: "GET", Path: "/v1/owners", Role: auth.Viewer,
		Summary: "List the owners with their usage and limits",
	}
	SetOwnerLimits = Call[Named[limits.Owner], None]{
		Name: "setOwnerLimits", Method: "POST", Path: "/v1/owners/{name}/limits", Role: auth.Admin, Writes: true,
		Summary: "Change the given limits of an owner, or remove all limits if none is given. The name * selects the default",
	}
	RemoveOwner = Stream[Name, None, ops.OwnerRemoval]{
		Name: "removeOwner", Method: "DELETE", Path: "/v1/owners/{name}", Role: auth.Admin, Once: true,
		Summary: "Remove an owner's tokens, schedules, private secrets and waiting tasks",
	}
	GetUsage = Call[ops.UsageQuery, UsageTotals]{
		Name: "getUsage", Method: "GET", Path: "/v1/usage", Role: auth.Viewer,
		Summary: "Report the CPU and GPU hours of one month",
	}
	ListAudit = Call[AuditQuery, AuditEntries]{
		Name: "listAudit", Method: "GET", Path: "/v1/audit", Role: auth.Viewer,
		Summary: "Read the audit log",
	}
)

// Owners lists the owners.
type Owners struct {
	Owners  []limits.OwnerState `json:"owners"`  // The owners with their usage and limits.
	Counted bool                `json:"counted"` // False if no master provided the task counts and the usage.
}

// An AuditQuery filters the audit log.
type AuditQuery struct {
	User  string  `query:"user" doc:"Return only the entries of this user."`
	Task  task.ID `query:"task" doc:"Return only the entries about this task."`
	Since *string `query:"since" doc:"Return only the entries since an RFC 3339 time, or of a recent period such as 24h."`
	Limit int     `query:"limit" doc:"Return only this many of the newest matches. Default: all."`
}

// AuditEntries lists entries of the audit log, oldest first.
type AuditEntries struct {
	Entries []audit.Entry `json:"entries"` // The entries, oldest first.
}

// UsageTotals lists the usage of one month.
type UsageTotals struct {
	Totals []ops.UsageTotal `json:"totals"` // One total per group.
}
