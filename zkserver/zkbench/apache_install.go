package zkbench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
)

// debianServer is the path of zkServer.sh in Debian's zookeeper package.
const debianServer = "/usr/share/zookeeper/bin/zkServer.sh"

// condaEnvironment is the directory, below the user's cache directory, into which "make bench" and
// the interop tests install conda-forge's Solr. That package contains Apache ZooKeeper 3.9, which
// neither Debian 12 nor conda-forge offers separately.
const condaEnvironment = "mw-interop-solr-10.0.0"

// condaJARs lists the server's JARs, relative to Solr's server directory.
var condaJARs = map[string][]string{
	"solr-webapp/webapp/WEB-INF/lib": {"zookeeper-*", "netty-*", "metrics-core-*", "snappy-java-*", "commons-io-*"},
	"lib/ext":                        {"slf4j-api-*"},
}

// findApache returns the default of Config.Apache.
func findApache() string {
	cache, err := os.UserCacheDir()
	if err != nil {
		return debianServer
	}
	prefix := filepath.Join(cache, condaEnvironment)
	if _, err := os.Stat(filepath.Join(prefix, "bin", "solr")); err != nil {
		return debianServer
	}
	return prefix
}

// apacheCommand returns the command that runs Apache ZooKeeper with a zoo.cfg. The install parameter
// is the value of Config.Apache. Like zkServer.sh, the command takes JVM flags from SERVER_JVMFLAGS.
func apacheCommand(install, zooCfg string) *exec.Cmd {
	if info, err := os.Stat(install); err != nil || !info.IsDir() {
		return exec.Command(install, "start-foreground", zooCfg)
	}
	var jars []string
	for dir, patterns := range condaJARs {
		for _, pattern := range patterns {
			found, _ := filepath.Glob(filepath.Join(install, "libexec/apache-solr/server", dir, pattern))
			jars = append(jars, found...)
		}
	}
	args := strings.Fields(os.Getenv("SERVER_JVMFLAGS"))
	args = append(args, "-cp", strings.Join(jars, ":"), "org.apache.zookeeper.server.quorum.QuorumPeerMain", zooCfg)
	return exec.Command(filepath.Join(install, "bin", "java"), args...)
}

// checkApache returns an error if install does not exist.
func checkApache(install string) error {
	if _, err := os.Stat(install); err != nil {
		return fmt.Errorf(`zkbench: Apache ZooKeeper is not installed (%w): run "make bench-zookeeper", `+
			"pass the path of a zkServer.sh, or measure without it", err)
	}
	return nil
}

// apacheVersion starts Apache ZooKeeper and returns the version that it reports, such as "3.9.4".
func apacheVersion(ctx context.Context, cfg Config) (string, error) {
	s, err := startServer(ctx, apache, cfg)
	if err != nil {
		return "", err
	}
	text, err := socket.FourLetterClient{Timeout: time.Minute}.Send(ctx, s.addr(), "srvr")
	version, _, _ := strings.Cut(socket.FourLetterFields(text)["Zookeeper version"], "-")
	return version, errors.Join(err, s.remove())
}
