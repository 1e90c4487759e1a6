package clustertest_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/testing/clustertest"
)

var streamDuration = flag.Duration("streams.duration", 6*time.Minute, "how long the tasks of BenchmarkStreams emit")

const itemsPerSecond = 50

// A spokenWord is a stream item of about the size of a model's token with its envelope.
type spokenWord struct {
	N    int    `json:"n"`
	At   int64  `json:"at"` // in Unix microseconds
	Text string `json:"text"`
}

// speak emits the given number of words.
var speak = mw.Define[int, mw.None]("speak")

// A streamCluster has workers and readers with tokens. Each client prefers another master.
type streamCluster struct {
	*tokenCluster
	readers []*mw.Client
}

func startStreamCluster(t testing.TB, workers, slots int) *streamCluster {
	c := &streamCluster{tokenCluster: startTokenCluster(t)}
	for n := range c.urls {
		c.readers = append(c.readers, c.open(t, n, fmt.Sprint("tenant", n)))
	}
	mux := mw.NewMux()
	speak.Handle(mux, emitWords)
	for n := range workers {
		worker := mw.NewWorker(mw.WorkerConfig{Client: c.open(t, n, "--role", "worker", fmt.Sprint("pool", n)), Mux: mux, Slots: slots})
		var running sync.WaitGroup
		running.Go(func() { _ = worker.Run(t.Context()) })
		t.Cleanup(running.Wait)
	}
	return c
}

func emitWords(ctx context.Context, words int) (mw.None, error) {
	began := time.Now()
	for n := range words {
		if err := async.Sleep(ctx, time.Until(began.Add(time.Duration(n)*time.Second/itemsPerSecond))); err != nil {
			return mw.None{}, err
		}
		mw.Emit(ctx, spokenWord{N: n, At: time.Now().UnixMicro(), Text: " word"})
	}
	return mw.None{}, nil
}

// listen runs tasks with one reader each. It fails unless each reader receives all words once and in order.
func (c *streamCluster) listen(ctx context.Context, tasks, words int, heard func(task int, word spokenWord)) error {
	readers, ctx := errgroup.WithContext(ctx)
	for i := range tasks {
		readers.Go(func() error {
			task, err := speak.Submit(ctx, c.readers[i%len(c.readers)], words)
			if err != nil {
				return err
			}
			next := 0
			for item, err := range task.Stream(ctx, "") {
				var word spokenWord
				if err != nil || json.Unmarshal(item.Value, &word) != nil || word.N != next {
					return fmt.Errorf("%s: got %+v and the error %v, want word %d", task.ID(), item, err, next)
				}
				heard(i, word)
				next++
			}
			if next != words {
				return fmt.Errorf("%s: the stream ended after %d words", task.ID(), next)
			}
			return nil
		})
	}
	return readers.Wait()
}

func TestLongStreamsSurviveKilledMastersAndServers(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c := startStreamCluster(t, 3, 4)
	victims := map[int]*clustertest.Process{25: c.masters[0], 50: c.Members()[0], 75: c.masters[1]}
	must(0, c.listen(ctx, 12, 3*itemsPerSecond, func(task int, word spokenWord) {
		if victim := victims[word.N]; task == 0 && victim != nil {
			if err := victim.Kill(); err != nil {
				t.Error(err)
			}
		}
	}))(t)
}

// BenchmarkStreams measures the delay from Emit to a reader, for 200 tasks that each emit 50 items per second. It
// logs the servers' memory twelve times. Run it with -benchtime=1x -v.
func BenchmarkStreams(b *testing.B) {
	const tasks, workers, samples = 200, 4, 12
	c := startStreamCluster(b, workers, tasks/workers)
	words, delays := int(streamDuration.Seconds())*itemsPerSecond, make([][]time.Duration, tasks)
	for b.Loop() {
		must(0, c.listen(b.Context(), tasks, words, func(task int, word spokenWord) {
			delays[task] = append(delays[task], time.Since(time.UnixMicro(word.At)))
			if task == 0 && (word.N+1)%(words/samples) == 0 {
				b.Logf("after %d s, the servers have %v MiB", (word.N+1)/itemsPerSecond, c.serverMemory(b))
			}
		}))(b)
	}
	all := slices.Concat(delays...)
	slices.Sort(all)
	b.ReportMetric(all[len(all)/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(all[len(all)*99/100].Seconds()*1000, "p99-ms")
}

// serverMemory returns the resident memory of each server, in MiB.
func (c *streamCluster) serverMemory(t testing.TB) (sizes []int) {
	for _, server := range c.Members() {
		statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", server.PID()))
		if err != nil {
			t.Error(err)
			return nil
		}
		pages, _ := strconv.Atoi(strings.Fields(string(statm))[1])
		sizes = append(sizes, pages*os.Getpagesize()>>20)
	}
	return sizes
}
