package mwtest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/mwtest"
)

func alwaysFailing() *mw.Mux {
	return doubling(func(context.Context, int) (int, error) { return 0, mw.Permanent(errors.New("broken")) })
}

func TestListingFiltersByLabelAndTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, deploy := mwtest.New(t, alwaysFailing()), time.Now().Add(time.Hour)
		submit := func(n int, options ...mw.Option) {
			if _, err := double.Submit(t.Context(), q.Client(), n, options...); err != nil {
				t.Fatal(err)
			}
		}
		acme := mw.Label("tenant", "acme")
		submit(1, acme)
		submit(2, acme, mw.In(2*time.Hour)) // submitted before the deploy, and fails after it
		submit(3, mw.In(24*time.Hour))
		q.Advance(3 * time.Hour)
		submit(4, acme, mw.In(24*time.Hour))

		for _, tt := range []struct {
			filter mw.Filter
			want   []int
		}{
			{mw.Filter{Since: deploy}, []int{4, 2}},
			{mw.Filter{Until: deploy}, []int{3, 1}},
			{mw.Filter{Since: deploy, States: []mw.State{mw.Failed}}, []int{2}},
			{mw.Filter{Until: deploy, Labels: map[string]string{"tenant": "acme"}}, []int{1}},
			{mw.Filter{Labels: map[string]string{"tenant": ""}}, nil},
		} {
			var got []int
			for task, err := range double.TasksMatching(t.Context(), q.Client(), tt.filter) {
				if err != nil {
					t.Fatal(err)
				}
				n, argsErr := task.Args(t.Context())
				labels, labelsErr := task.Labels(t.Context())
				if err := errors.Join(argsErr, labelsErr); err != nil || (labels["tenant"] == "acme") != (n != 3) {
					t.Errorf("task %d has the labels %v, %v", n, labels, err)
				}
				got = append(got, n)
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("%+v matches %v, want %v", tt.filter, got, tt.want)
			}
		}
		for _, invalid := range []mw.Filter{{Since: deploy, Until: deploy}, {Labels: map[string]string{"": ""}}, {Parent: "x"}} {
			var failure error
			for _, failure = range double.TasksMatching(t.Context(), q.Client(), invalid) {
			}
			if failure == nil {
				t.Errorf("%+v is accepted", invalid)
			}
		}
	})
}

// The tasks fill two pages. Their retries fail too, so they match the filter before the second page is read.
func TestListingYieldsEachTaskOnceWhileItIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := mwtest.New(t, alwaysFailing())
		tasks, err := double.SubmitMany(t.Context(), q.Client(), make([]int, 60))
		if err != nil {
			t.Fatal(err)
		}
		q.Drain()
		var got, want []string
		for _, task := range slices.Backward(tasks) {
			want = append(want, task.ID())
		}
		for task, err := range double.Tasks(t.Context(), q.Client(), mw.Failed) {
			if err == nil {
				got = append(got, task.ID())
				_, err = task.Retry(t.Context())
			}
			if err != nil {
				t.Fatal(err)
			}
			q.Drain()
		}
		if !slices.Equal(got, want) {
			t.Errorf("the loop has retried %v, want %v", got, want)
		}
	})
}
