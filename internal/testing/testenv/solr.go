package testenv

import (
	"path/filepath"
	"strings"
	"testing"
)

// zooKeeperJAR pins the ZooKeeper version that Solr's package must contain.
const zooKeeperJAR = "zookeeper-3.9.4.jar"

// Solr returns the path of the program "solr". Its directory also contains "java" and "javac". See [Conda].
func Solr(t testing.TB) string {
	t.Helper()
	return Conda(t, "solr-10.0.0", "solr", "apache-solr=10.0.0", "openjdk=21")
}

// ZooKeeper39 returns the path of "java", and a class path with Curator and with the server and client of
// Apache ZooKeeper 3.9.4. They come from [Solr], because Debian has only ZooKeeper 3.8.0.
// The class path omits the AdminServer's Jetty.
func ZooKeeper39(t testing.TB) (java, classPath string) {
	t.Helper()
	bin := filepath.Dir(Solr(t))
	var jars []string
	add := func(dir string, patterns ...string) {
		for _, pattern := range patterns {
			pattern = filepath.Join(bin, "../libexec/apache-solr/server", dir, pattern)
			found, _ := filepath.Glob(pattern)
			if len(found) == 0 {
				t.Fatalf("Solr's package lacks %s; delete %s to reinstall it", pattern, filepath.Dir(bin))
			}
			jars = append(jars, found...)
		}
	}
	add("solr-webapp/webapp/WEB-INF/lib", zooKeeperJAR, "zookeeper-jute-*", "curator-*", "guava-*", "netty-*",
		"metrics-core-*", "snappy-java-*", "commons-io-*", "commons-cli-*")
	add("lib/ext", "slf4j-api-*", "log4j-api-*", "log4j-core-*", "log4j-slf4j2-impl-*")
	return filepath.Join(bin, "java"), strings.Join(jars, ":")
}
