package doctor

import "github.com/mwqueue/mw/internal/data/blobstore"

// A Finding is one current or upcoming problem.
type Finding struct {
	Check string `json:"check"`           // name of the check; see [Checks]
	About string `json:"about,omitempty"` // the affected server, worker, queue or file; empty for the whole cluster
	Text  string `json:"text"`            // one-line description of the problem
	Do    string `json:"do"`              // the remedy, often a command
}

// A Check describes one diagnostic check.
type Check struct {
	Name string `json:"check"` // name of the check
	Text string `json:"text"`  // the statement that holds if the check passes
}

// A Report is the result of [Examine].
type Report struct {
	Findings []Finding // most urgent first
	Good     []Check   // checks that passed
	Unknown  []Check   // checks that could not run for lack of facts
}

// A check pairs a [Check] with its implementation. The second result of the find function is false
// if the facts that the check needs are missing.
type check struct {
	Check
	find func(*Facts) (found []Finding, known bool)
}

// ifQueueKnown runs a check only if the queue has been read.
func ifQueueKnown(find func(*Facts) ([]Finding, bool)) func(*Facts) ([]Finding, bool) {
	return func(f *Facts) (found []Finding, known bool) {
		if f.Queue == nil {
			return nil, false
		}
		return find(f)
	}
}

// checks is ordered by urgency: outages and security holes first, then upcoming failures, then
// forgotten settings.
var checks = []check{
	{Check{"file", "this machine's access file is valid"}, findBadAccessFile},
	{Check{"server", "all servers answer"}, findUnavailableServers},
	{Check{"leader", "the servers form one ensemble with a leader"}, findNoLeader},
	{Check{"queue", "the queue exists and is readable"}, findNoQueue},
	{Check{"open", "only authorized clients can run commands"}, ifQueueKnown(findOpenService)},
	{Check{"keys", "other users cannot read the private keys"}, findReadableKeys},
	{Check{"expiry", "no certificate expires soon"}, findExpiringCertificates},
	{Check{"tokens", "no API token expires soon"}, findExpiringTokens},
	{Check{"sso", "the identity provider of single sign-on, if any, responds"}, findProviderProblem},
	{Check{"master", "a master is active and answers"}, ifQueueKnown(findNoMaster)},
	{Check{"workers", "workers accept tasks"}, ifQueueKnown(findNoWorkers)},
	{Check{"hosts", "every host's agent and worker are running"}, ifQueueKnown(findDeadHosts)},
	{Check{"store", "the blob store, if any, is readable and writable"}, findStoreProblems(blobstore.ProblemOutage)},
	{Check{"uploads", "workers can upload their artifacts"}, findStoreProblems(blobstore.ProblemUploads)},
	{Check{"pools", "autoscalers can start workers"}, ifQueueKnown(findBrokenPools)},
	{Check{"health", "no worker is unhealthy or quarantined"}, ifQueueKnown(findSickWorkers)},
	{Check{"failing", "no worker fails far more tasks than the others"}, ifQueueKnown(findFailingWorkers)},
	{Check{"hooks", "hooks start and succeed"}, ifQueueKnown(findHookProblems)},
	{Check{"order-keys", "no order key is blocked"}, findBlockedOrderKeys},
	{Check{"webhooks", "webhooks are delivered"}, ifQueueKnown(findUndeliveredWebhooks)},
	{Check{"journals", "durable functions are within their limits"}, ifQueueKnown(findJournalProblems)},
	{Check{"messages", "no task has recently ended with unread messages"}, ifQueueKnown(findUnreadMessages)},
	{Check{"history", "no failed task has recently been deleted early"}, ifQueueKnown(findEarlyDeletions)},
	{Check{"secrets", "the secrets of schedules and waiting tasks exist"}, ifQueueKnown(findMissingSecrets)},
	{Check{"disk", "the disks have free space"}, findFullDisks},
	{Check{"space", "artifacts have enough space"}, findStoreProblems(blobstore.ProblemSpace)},
	{Check{"counter", "the task counter is far from its limit"}, ifQueueKnown(findExhaustedCounter)},
	{Check{"encrypted", "connections to other machines are encrypted"}, findPlainConnections},
	{Check{"run-as", "commands cannot read their worker's private key"}, findKeysExposedToCommands},
	{Check{"isolation", "owners share a Unix account only if the operator has chosen that"}, ifQueueKnown(findSharedAccounts)},
	{Check{"names", "worker names are unique"}, findDuplicateNames},
	{Check{"clocks", "the clocks agree"}, findClockProblems},
	{Check{"files", "servers, masters and workers may open enough files"}, findLowFileLimits},
	{Check{"processes", "workers may start enough processes"}, findLowProcessLimits},
	{Check{"reach", "outputs can be read from here"}, findUnreachableWorkers},
	{Check{"lasting", "the servers' data survives a reboot"}, findUnsuitableDisks},
	{Check{"logs", "the servers remove old logs"}, findUnpurgedLogs},
	{Check{"members", "the ensemble tolerates the failure of a server"}, findFewMembers},
	{Check{"standby", "a standby master is ready to take over"}, findNoStandby},
	{Check{"failover", "every master can serve artifacts"}, findStoreProblems(blobstore.ProblemFailover)},
	{Check{"deaths", "worker crashes are detected immediately"}, findUnwatchedWorkers},
	{Check{"behind", "no server lags behind the leader"}, findLaggingServers},
	{Check{"slow", "the servers answer quickly"}, findSlowServers},
	{Check{"session", "sessions survive a short server outage"}, findShortSessions},
	{Check{"versions", "all mw versions support the same features"}, findOldVersions},
	{Check{"memory", "--mem is enforced where tasks ask for it"}, ifQueueKnown(findUnenforcedMemory)},
	{Check{"alike", "all workers have the same time zone and LANG"}, findEnvironmentDifferences},
	{Check{"needs", "the workers meet the requirements of waiting tasks"}, ifQueueKnown(findUnmetNeeds)},
	{Check{"memory-budget", "the servers hold less than 75% of their memory budget"}, findFullMemory},
	{Check{"backlog", "waiting tasks and idempotency keys are well within their limits"}, findFullBacklogs},
	{Check{"garbage", "garbage collection works"}, findStoreProblems(blobstore.ProblemCollection)},
	{Check{"paused", "no queue with tasks is paused"}, ifQueueKnown(findPausedQueues)},
	{Check{"drained", "no worker has been left drained"}, findDrainedWorkers},
	{Check{"schedules", "all schedules can submit their tasks"}, ifQueueKnown(findBrokenSchedules)},
}

// Checks returns all checks, most urgent first.
func Checks() []Check {
	all := make([]Check, len(checks))
	for i, c := range checks {
		all[i] = c.Check
	}
	return all
}

// Examine runs all checks on the facts. It does no I/O.
func Examine(f Facts) Report {
	var r Report
	for _, c := range checks {
		found, known := c.find(&f)
		switch {
		case len(found) > 0:
			for _, one := range found {
				one.Check = c.Name
				r.Findings = append(r.Findings, one)
			}
		case known:
			r.Good = append(r.Good, c.Check)
		default:
			r.Unknown = append(r.Unknown, c.Check)
		}
	}
	return r
}
