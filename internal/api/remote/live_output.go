package remote

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/records"
)

// maxEscapeGrowth bounds the factor by which an encoding that the masker recognizes lengthens a secret.
const maxEscapeGrowth = 8

// liveOutput returns the output for the lease. It omits stale jobs and array elements.
func (w *Worker) liveOutput(ctx context.Context, in []api.JobOutput) (all []records.LeaseOutput, err error) {
	in = in[:min(len(in), maxProgress)]
	ids := make([]string, len(in))
	for i, o := range in {
		ids[i] = o.ID
	}
	jobs, err := w.findJobs(ctx, ids)
	for i, j := range jobs {
		if j == nil || j.fault != nil || j.elements != nil {
			continue
		}
		for stream, tail := range map[string]api.OutputTail{"stdout": in[i].Stdout, "stderr": in[i].Stderr} {
			if tail = j.maskTail(tail); len(tail.Data) > 0 {
				all = append(all, records.LeaseOutput{Task: string(j.task), Attempt: j.attempt, Stream: stream, Offset: tail.Offset, Data: tail.Data})
			}
		}
	}
	records.TrimLeaseOutput(all)
	return all, err
}

// maskTail masks the job's secrets, and removes the bytes at both ends that may be part of a secret.
func (j *job) maskTail(tail api.OutputTail) api.OutputTail {
	stream := j.newMask().Stream()
	if stream == nil {
		return tail
	}
	masked := stream.Append(nil, tail.Data)
	if tail.Offset == 0 {
		return api.OutputTail{Data: masked}
	}
	cut := 0
	for _, value := range j.secrets {
		cut = max(cut, maxEscapeGrowth*len(value))
	}
	// Masking changes the length of the earlier output, so the offset is unknown.
	return api.OutputTail{Data: masked[min(cut, len(masked)):], Offset: -1}
}
