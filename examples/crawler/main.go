// Command crawler finds the broken links of a website. Each page is a task, so several crawlers can
// share the work. If a crawler dies, the others take over its pages.
//
//	mw dev                                             # start a queue in another terminal
//	go run ./examples/crawler http://127.0.0.1:8080/   # set MW_SERVERS to use a different queue
//
// The tests crawl an in-memory site and cover hours of retries in virtual time.
package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"time"

	"github.com/mwqueue/mw"
)

func main() {
	crawl := flag.String("crawl", time.Now().Format(time.DateTime), "`NAME` of the crawl; crawlers with the same name share the work")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: crawler [-crawl NAME] URL")
		os.Exit(64)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, Page{*crawl, flag.Arg(0)}); err != nil {
		fmt.Fprintln(os.Stderr, "crawler:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, first Page) error {
	client, err := mw.Open(mw.ClientConfig{})
	if err != nil {
		return err
	}
	defer client.Close()
	c := &Crawler{Queue: client, Web: http.DefaultClient}
	if err := c.Submit(ctx, first); err != nil {
		return err
	}
	working, stop := context.WithCancel(ctx)
	var worker sync.WaitGroup
	defer worker.Wait()
	defer stop()
	worker.Go(func() {
		if err := mw.NewWorker(mw.WorkerConfig{Client: client, Mux: c.Mux(), Slots: 4}).Run(working); err != nil {
			fmt.Fprintln(os.Stderr, "crawler:", err)
		}
	})
	for open := true; open; {
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		open = false
		for _, err := range Visit.Tasks(ctx, client, mw.Waiting, mw.Running) {
			if err != nil {
				return err
			}
			open = true
			break
		}
	}
	return report(ctx, client, first.Crawl)
}

// report prints the pages that could not be visited.
func report(ctx context.Context, client *mw.Client, crawl string) error {
	for task, err := range Visit.Tasks(ctx, client, mw.Failed, mw.TimedOut) {
		if err != nil {
			return err
		}
		page, err := task.Args(ctx)
		if err != nil {
			return err
		}
		status, err := task.Status(ctx)
		if err != nil {
			return err
		}
		if page.Crawl == crawl {
			fmt.Println(page.URL, status.Message)
		}
	}
	return nil
}
