package doctor

import (
	"context"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (q *Queue) collectWebhooks(ctx context.Context, _ *coordinator.Session, client *submit.Client) (err error) {
	q.undelivered, err = client.WebhookStore().RecentFailures(ctx)
	return err
}

func findUndeliveredWebhooks(f *Facts) (found []Finding, known bool) {
	for _, d := range f.Queue.undelivered {
		found = append(found, Finding{
			About: d.Host, Text: fmt.Sprintf("the webhook of task %s was not delivered: %s", task.ID(d.Task).Short(), d.Error),
			Do: "mw webhook deliveries --state " + string(d.State),
		})
	}
	return found, true
}
