package submit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/direct"
	"github.com/mwqueue/mw/task"
)

const (
	// newestTasks are read whatever the master says: it may not have heard of them.
	newestTasks = 1000

	// findTime is how long the master is asked by those who else read all tasks, and
	// findSoon by those who else read only the newest: it may not be reached from here.
	findTime = 5 * time.Second
	findSoon = time.Second
)

// find returns the tasks that may have a name, the newest first, if there are many and the
// master can say: to read the specs of a million takes minutes. Else it is not ok.
func (m *masterClient) find(ctx context.Context, s *coordinator.Session, name string, within time.Duration) (ids []task.ID, ok bool) {
	if name == "" {
		return nil, false
	}
	stat, _, err := s.Exists(ctx, task.TasksPath)
	if err != nil || stat.NumChildren <= 2*newestTasks {
		return nil, false
	}
	next := task.NextSeq(stat.Cversion, stat.NumChildren, 0)
	asking, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	answer, err := m.askNamed(asking, s, name, next)
	if err == nil {
		ids, ok = toRead(answer, stat.Czxid, next)
	}
	if !ok {
		m.log.Debug().Err(err).Msg("the master does not say which tasks have a name")
	}
	return ids, ok
}

// toRead returns the tasks that may have the name, the newest first, if the master's answer is
// about the tree that was created at that zxid, and not too old. next is the number that was
// given next when the master was asked.
func toRead(n task.Named, tree int64, next task.Seq) (ids []task.ID, ok bool) {
	from := n.Next - min(n.Next, newestTasks)
	if n.Tree != tree || n.Next > next || next-from > maxScan {
		return nil, false
	}
	numbers := slices.DeleteFunc(n.Tasks, func(number task.Seq) bool { return from <= number && number < next })
	for number := from; number < next; number++ {
		numbers = append(numbers, number)
	}
	slices.Sort(numbers)
	for _, number := range slices.Backward(numbers) {
		ids = append(ids, number.TaskID())
	}
	return ids, true
}

// askNamed asks which tasks may have a name. It does not matter whether the master is still
// active: one that was deposed only knows fewer of the newest tasks.
func (m *masterClient) askNamed(ctx context.Context, s *coordinator.Session, name string, next task.Seq) (n task.Named, err error) {
	query := url.Values{"name": {name}, "below": {fmt.Sprint(uint32(next))}}
	err = m.askMaster(ctx, s, "/tasks?"+query.Encode(), &n)
	return n, err
}

// ReadBoard reads into view what the active master shows at /api/board. The error says that it
// cannot be reached from here, or does not tell.
func (c *Client) ReadBoard(ctx context.Context, view any) error {
	err := c.with(ctx, func(s *coordinator.Session) error { return c.master.askMaster(ctx, s, "/board", view) })
	if err != nil {
		return fmt.Errorf("submit: ask the master for its board: %w", err)
	}
	return nil
}

// askMaster has the active master, or the last one, answer a question that would take a client
// many reads.
func (m *masterClient) askMaster(ctx context.Context, s *coordinator.Session, question string, answer any) error {
	data, _, err := s.Get(ctx, task.AssignPath)
	if err != nil {
		return err
	}
	at := task.ParseTerm(data).Direct
	if at == (task.Direct{}) {
		return errors.New("the master takes no direct connections")
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+at.Addr+question, nil)
	if err != nil {
		return err
	}
	client := &http.Client{Transport: direct.Transport(at, direct.Addrs(at, s.LocalAddr(), m.servers)...)}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound {
		return errNotAnswered
	}
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(answer)
}

// errNotAnswered: the master is of an earlier version, which does not know the question.
var errNotAnswered = errors.New("the master does not answer that")

// A masterClient queries the master's HTTP endpoints for data that only the master has, or that
// would take many reads to compute from the znodes.
type masterClient struct {
	servers []string // the coordination servers; used to guess the master's address
	log     zerolog.Logger
}
