package programs

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/wire"
)

// A solr is a SolrCloud node.
type solr struct {
	*program
	dir, url, node string
}

// solrConfigSet is a minimal configuration, which loads much faster than Solr's default.
var solrConfigSet = map[string]string{
	"solrconfig.xml": `<config>
  <luceneMatchVersion>LATEST</luceneMatchVersion>
  <schemaFactory class="ClassicIndexSchemaFactory"/>
  <updateHandler><updateLog/></updateHandler>
  <requestHandler name="/select" class="solr.SearchHandler"/>
</config>`,
	"schema.xml": `<schema name="pages" version="1.7">
  <fieldType name="string" class="solr.StrField"/>
  <fieldType name="long" class="solr.LongPointField"/>
  <field name="id" type="string"/>
  <field name="_version_" type="long"/>
  <uniqueKey>id</uniqueKey>
</schema>`,
}

func startSolr(t *testing.T, script, name, servers string) solr {
	t.Helper()
	dir := t.TempDir()
	addr, err := clustertest.HoldAddress() // the JVM binds the port only after several seconds
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { addr.Release() })
	settings := writeFile(t, dir, "solr.in.sh", documentedConfig(t, "SolrCloud", servers)+fmt.Sprintf(`
SOLR_JAVA_HOME=%[1]s/..
SOLR_HOME=%[2]s SOLR_LOGS_DIR=%[2]s/logs SOLR_PID_DIR=%[2]s TMPDIR=%[2]s
SOLR_HOST_BIND=127.0.0.1 SOLR_HOST_ADVERTISE=127.0.0.1 SOLR_PORT_LISTEN=%[3]s STOP_PORT=-1
SOLR_JETTY_HOST=127.0.0.1 SOLR_HOST=127.0.0.1 SOLR_PORT=%[3]s # the names in Solr 9
SOLR_SECURITY_MANAGER_ENABLED=false SOLR_ULIMIT_CHECKS=false
GC_TUNE="-XX:+UseSerialGC -XX:TieredStopAtLevel=1"
SOLR_OPTS="-Dsolr.metrics.jvm.enabled=false"
`, filepath.Dir(script), dir, port(addr.String())))
	p := start(t, dir, name, "env", "SOLR_INCLUDE="+settings, script, "start", "-f", "--force")
	return solr{p, dir, "http://" + addr.String() + "/solr/", addr.String() + "_solr"}
}

// await repeats a request until its JSON response contains the given text.
func (s solr) await(path, body, want string) {
	s.t.Helper()
	eventually(s.t, s.name+": "+path, func() error {
		got, err := httpRequest(s.url+path+"&indent=off", body)
		if err == nil && !strings.Contains(got, want) {
			err = fmt.Errorf("the response lacks %s: %s", want, got)
		}
		return err
	})
}

// add indexes a document and makes it searchable. Repeating the requests is harmless.
// The commit is a separate request, so that it follows an update that Solr forwards again after a leader change.
func (s solr) add(id string) {
	s.t.Helper()
	s.await("pages/update/json?commit=false", `[{"id":"`+id+`"}]`, `"status":0`)
	s.await("pages/update/json?commit=true", "[]", `"status":0`)
}

// awaitDocuments waits until the node's own replica has n documents.
func (s solr) awaitDocuments(n int) {
	s.t.Helper()
	s.await("pages/select?q=*:*&distrib=false", "", fmt.Sprintf(`"numFound":%d,`, n))
}

// awaitReplicas waits until both replicas are active.
func (s solr) awaitReplicas() {
	s.t.Helper()
	s.await("admin/collections?action=CLUSTERSTATUS&collection=pages", "", `"health":"GREEN"`)
}

// awaitZooKeeperStatus checks the ZooKeeper status page, which parses /zookeeper/config, ruok, mntr and conf.
func (s solr) awaitZooKeeperStatus() {
	s.t.Helper()
	eventually(s.t, "the ZooKeeper status is green", func() error {
		text, err := httpRequest(s.url+"admin/zookeeper/status", "")
		if err != nil {
			return err
		}
		var page struct {
			ZkStatus struct {
				Status, Mode string
				Errors       []string
			}
		}
		err = json.Unmarshal([]byte(text), &page)
		if got := page.ZkStatus; err == nil && (got.Status != "green" || got.Mode != "ensemble" || len(got.Errors) > 0) {
			err = fmt.Errorf("the status is %+v", got)
		}
		return err
	})
}

func uploadSolrConfigSet(t *testing.T, servers string) {
	t.Helper()
	c := dial(t, servers)
	defer c.Close()
	create := func(path, data string) {
		eventually(t, "create "+path, func() error {
			open := []wire.ACL{{Perms: 31, Scheme: "world", ID: "anyone"}}
			_, err := c.Create(t.Context(), path, []byte(data), wire.FlagPersistent, open)
			if client.CodeOf(err) == wire.NodeExists {
				return nil
			}
			return err
		})
	}
	create("/configs", "")
	create("/configs/pages", "")
	for name, text := range solrConfigSet {
		create("/configs/pages/"+name, text)
	}
}

// startSolrCloud starts an ensemble and two nodes, which replicate one document. Node a leads the shard.
func startSolrCloud(t *testing.T, script string) (service *clustertest.Cluster, a, b solr) {
	t.Helper()
	service = startEnsemble(t, "--words", "srvr,ruok,mntr,conf")
	uploadSolrConfigSet(t, service.Servers())
	a, b = startSolr(t, script, "a", service.Servers()), startSolr(t, script, "b", service.Servers())
	a.awaitZooKeeperStatus()
	b.awaitZooKeeperStatus()
	a.manage("action=CREATE&name=pages&numShards=1&collection.configName=pages&createNodeSet=" + a.node)
	a.add("home")
	a.manage("action=ADDREPLICA&collection=pages&shard=shard1&node=" + b.node)
	b.awaitDocuments(1)
	b.awaitReplicas()
	return service, a, b
}

func TestInteropSolrCloud(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	_, a, b := startSolrCloud(t, testenv.Solr(t))

	a.kill() // b becomes the shard's leader when the session expires
	b.add("news")
	b.awaitDocuments(2)

	log, err := os.ReadFile(filepath.Join(b.dir, "b.log"))
	if text := string(log); err != nil || !strings.Contains(text, "EnsembleTracker") || strings.Contains(text, "ConfigException") {
		t.Errorf("Curator did not accept /zookeeper/config: %v\n%s", err, log)
	}
}

// This test uses Solr 9. Solr 10.0 repeats its elections after every reconnect, and can get stuck in them on Apache
// ZooKeeper too (SOLR-18298, SOLR-18301).
func TestInteropSolrCloudSurvivesServerFailures(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	service, a, b := startSolrCloud(t, testenv.Conda(t, "solr-9.10.1", "solr", "apache-solr=9.10.1", "openjdk=21"))

	for i, m := range service.Members() {
		if err := m.Kill(); err != nil {
			t.Fatal(err)
		}
		a.add(fmt.Sprint("page-", i))
		b.awaitDocuments(2 + i)
		if err := m.Start(); err != nil {
			t.Fatal(err)
		}
		dial(t, m.Addr).Close()
	}
	b.awaitZooKeeperStatus()
	b.awaitReplicas()

	a.kill() // b becomes the shard's leader when the session expires
	b.add("news")
	b.awaitDocuments(5)
}

// manage runs a command of the Collections API. The command is asynchronous, so a slow machine causes no timeout.
func (s solr) manage(query string) {
	s.t.Helper()
	id := rand.Text()
	eventually(s.t, s.name+": "+query, func() error {
		got, err := httpRequest(s.url+"admin/collections?action=REQUESTSTATUS&requestid="+id, "")
		if err != nil || strings.Contains(got, `"completed"`) {
			return err
		}
		if strings.Contains(got, `"notfound"`) { // Solr rejects a second request with the same ID
			_, err = httpRequest(s.url+"admin/collections?"+query+"&async="+id, "")
		}
		return errors.Join(err, fmt.Errorf("not completed: %s", got))
	})
}
