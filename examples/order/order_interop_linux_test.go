package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testbed"
	"github.com/mwqueue/mw/zkserver/reference"
)

// A token user places two orders in each language, approves the first and rejects the second.
func TestInteropOrderInEveryLanguage(t *testing.T) {
	testbed.Need(t)
	reference.Install(t, "/usr/bin/python3", "python3")
	examples, python := filepath.Join(testbed.Repository(t), "examples/order"), filepath.Join(testbed.Repository(t), "python/src")
	c := testbed.NewCluster(t, testbed.ClusterConfig{Config: testbed.Config{Share: []string{examples, python}}})
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	app := c.AddHost("app")
	app.Install(self, "/usr/local/bin/order")
	app.WriteFile("ca.pem", c.Laptop.Run("cat "+testbed.CAFile))
	for _, h := range []*testbed.Host{app, c.Laptop} {
		h.Run("cp -r " + testbed.Quote(examples) + "/order.* " + testbed.Quote(python) + "/mwqueue /srv; chmod -R a+rX /srv")
	}
	workers := app.With("PYTHONPATH=/srv", "MW_URL="+c.URL, "MW_TLS_CA=/root/ca.pem",
		"MW_TOKEN="+c.Admin.Run("mw token create app --role worker"))
	goWorker := workers.Start("order")
	workers.Start("python3 -m mwqueue worker order")

	type order struct{ language, id, approval, want string }
	var orders []order
	for language, submit := range map[string]string{
		"Go":     `mw submit --detach --handler order '"book"'`,
		"Python": `python3 -c 'from order import order; print(order.submit("book").id)'`,
		"shell":  `mw submit --detach --input order.sh 'sh order.sh book'`,
	} {
		for approval, want := range map[string]string{"true": "shipped book for", "false": "refunded"} {
			orders = append(orders, order{language, c.Alice.Run("cd /srv; " + submit), approval, want + ` payment-\w+`})
		}
	}
	for _, o := range orders {
		c.Alice.Await("status=$(mw status -o json " + o.id + `); echo "$status"; [[ $status = *receive:approval* ]]`)
		if r := c.Bob.Try("mw send " + o.id + " approval true"); r.Code == 0 || !strings.Contains(r.Stderr, "alice") {
			t.Errorf("%s: a message from another user: %v", o.language, r)
		}
		c.Alice.Run("mw send " + o.id + " approval " + o.approval)
	}
	for _, o := range orders {
		c.Alice.Run("mw wait " + o.id)
		if got := c.Alice.Run("mw results " + o.id); !regexp.MustCompile(o.want).MatchString(got) {
			t.Errorf("%s: the result is %q, want %s", o.language, got, o.want)
		}
		if log := c.Alice.Run("mw logs " + o.id + " 2>&1"); strings.Contains(log, "charging") {
			t.Errorf("%s: the last attempt charged again: %s", o.language, log)
		}
	}
	if n := strings.Count(goWorker.Output(), "charging"); n != 2 {
		t.Errorf("the Go worker charged %d times for 2 orders", n)
	}
}
