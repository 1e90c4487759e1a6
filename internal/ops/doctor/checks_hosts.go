package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/submit"
)

func (q *Queue) collectHosts(ctx context.Context, s *coordinator.Session, _ *submit.Client) (err error) {
	q.hosts, err = inventory.ReadHosts(ctx, s, time.Now())
	return err
}

// findDeadHosts reports the permanent hosts of "mw cluster" whose agent or worker is not running.
func findDeadHosts(f *Facts) (found []Finding, known bool) {
	for _, h := range f.Queue.hosts {
		if h.Temporary {
			continue
		}
		host := fmt.Sprintf("the host %s (%s)", h.Name, h.Address)
		silence := roughDuration(f.Now.Sub(h.Seen))
		if f.Now.Sub(h.Seen) < 2*time.Minute {
			silence = "over a minute"
		}
		finding := Finding{About: h.Name}
		switch {
		case h.AgentDown && h.WorkerDown:
			finding.Text = fmt.Sprintf("%s is down: it has been silent for %s", host, silence)
			finding.Do = "start the host"
		case h.WorkerDown:
			finding.Text = host + " is down, or its worker is not running"
			finding.Do = "start the host, or read its log with journalctl -u mw-worker"
		case h.AgentDown:
			finding.Text = fmt.Sprintf("the agent of %s has been silent for %s, so the host's certificates are not renewed", host, silence)
			finding.Do = "run systemctl restart mw-agent on the host, and check that it reaches port 7182 of the servers"
		default:
			continue
		}
		finding.Do += "; if it is gone, run mw cluster remove " + h.Name
		found = append(found, finding)
	}
	return found, true
}
