package programs

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
)

const clickhouseConfig = `<yandex>
  <logger><console>true</console></logger>
  <listen_host>127.0.0.1</listen_host>
  <http_port>%s</http_port>
  <tcp_port>%s</tcp_port>
  <interserver_http_host>127.0.0.1</interserver_http_host>
  <interserver_http_port>%s</interserver_http_port>
  <path>%s/data/</path>
  <tmp_path>%[4]s/tmp/</tmp_path>
  <users_config>users.xml</users_config>
  <default_profile>default</default_profile>
  <default_database>default</default_database>
  <mark_cache_size>100000000</mark_cache_size>
  <macros><replica>%s</replica></macros>
  %s
</yandex>
`

const clickhouseUsers = `<yandex>
  <profiles><default/></profiles>
  <quotas><default/></quotas>
  <users><default>
    <password/>
    <networks><ip>127.0.0.1</ip></networks>
    <profile>default</profile>
    <quota>default</quota>
  </default></users>
</yandex>
`

// A clickhouse is a ClickHouse server that holds a replica of the table "visits".
type clickhouse struct {
	t    *testing.T
	name string
	url  string
}

func startClickHouse(t *testing.T, name, servers string) clickhouse {
	t.Helper()
	reference.Install(t, "/usr/sbin/clickhouse-server", "clickhouse-server")
	dir := t.TempDir()
	addr := reference.FreeAddr(t)
	writeFile(t, dir, "users.xml", clickhouseUsers)
	config := writeFile(t, dir, "config.xml", fmt.Sprintf(clickhouseConfig, port(addr), port(reference.FreeAddr(t)), port(reference.FreeAddr(t)), dir, name, documentedConfig(t, "ClickHouse", servers)))
	start(t, dir, "clickhouse-"+name, "/usr/sbin/clickhouse-server", "--config-file="+config)
	c := clickhouse{t, name, "http://" + addr + "/"}
	c.exec(`CREATE TABLE visits (day Date, page String) ENGINE = ReplicatedMergeTree('/clickhouse/tables/visits', '{replica}') PARTITION BY day ORDER BY page`)
	return c
}

// exec runs a statement, retrying until it succeeds.
func (c clickhouse) exec(statement string) {
	c.t.Helper()
	eventually(c.t, c.name+": "+statement, func() error {
		_, err := httpRequest(c.url, statement)
		return err
	})
}

// awaitPages waits until the table contains exactly these pages.
func (c clickhouse) awaitPages(pages ...string) {
	c.t.Helper()
	want := strings.Join(pages, "\n") + "\n"
	eventually(c.t, fmt.Sprint(c.name, " has ", pages), func() error {
		got, err := httpRequest(c.url, "SELECT page FROM visits ORDER BY page")
		if err == nil && got != want {
			err = fmt.Errorf("the table has %q, want %q", got, want)
		}
		return err
	})
}

func port(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

func TestInteropClickHouseReplicates(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	service := startEnsemble(t)
	a, b := startClickHouse(t, "a", service.Servers()), startClickHouse(t, "b", service.Servers())
	a.exec("INSERT INTO visits VALUES ('2026-01-01', 'home')")
	b.awaitPages("home")
	killEach(t, service)
	b.exec("INSERT INTO visits VALUES ('2026-01-01', 'news')")
	a.awaitPages("home", "news")
}
