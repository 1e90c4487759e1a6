package worker

import (
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
)

// maxRemovalAge is the age at which a removal record is ignored. Its task numbers may be in use
// again once the task counter has wrapped.
const maxRemovalAge = 14 * 24 * time.Hour

// watchRemovals deletes the output of the tasks that "mw rm" has removed, until ctx is done. It
// starts with all stored removal records, so a worker that was offline catches up.
func (i *instance) watchRemovals(ctx context.Context) {
	handled := make(map[string]bool)
	for c := range i.s.FollowChildren(ctx, records.RemovalsPath) {
		var names, paths []string
		listed := make(map[string]bool, len(c.Names))
		for _, name := range c.Names {
			if listed[name] = handled[name]; !listed[name] {
				names, paths = append(names, name), append(paths, records.RemovalsPath+"/"+name)
			}
		}
		if handled = listed; len(names) == 0 {
			continue
		}
		tasks, exists, err := i.s.Exists(ctx, task.TasksPath)
		if err != nil || !exists {
			continue
		}
		var removed []records.TaskSet
		for k, got := range i.s.GetEach(ctx, paths) {
			handled[names[k]] = got.Err == nil
			// A record that is older than /tasks refers to other tasks with the same numbers.
			if set, err := records.ParseBulkPayload(got.Bytes); err == nil && got.Stat.Czxid > tasks.Czxid && time.Since(got.Stat.Ctime) < maxRemovalAge {
				removed = append(removed, set)
			}
		}
		err = i.w.dir.outputs.RemoveTasks(attempts.TreeID(tasks), func(n task.Seq) bool {
			return slices.ContainsFunc(removed, func(s records.TaskSet) bool { return s.Has(uint32(n)) })
		})
		if err != nil {
			i.log.Warn().Err(err).Msg("cannot delete the output of removed tasks")
		}
	}
}
