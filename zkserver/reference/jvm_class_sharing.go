package reference

import (
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
)

// jar is the ZooKeeper JAR in Debian's package. Its manifest references its dependencies.
const jar = "/usr/share/java/zookeeper.jar"

var (
	archiving    sync.Once
	archiveFlags string
)

// classSharingFlags returns the JVM flags that enable class data sharing (CDS), which cuts the CPU
// time of the server's startup by a third. The first call on a machine creates the CDS archive in
// the user's cache directory. The archive is optional: the result is empty if there is no cache
// directory, and a JVM ignores an archive that it cannot use.
func classSharingFlags(t testing.TB) string {
	t.Helper()
	archiving.Do(func() {
		cache, err := os.UserCacheDir()
		if err != nil {
			return
		}
		file := filepath.Join(cache, "mw-interop", "zookeeper.jsa")
		defer lockInstalling(t)()
		if exists(file) || archiveClasses(t, file) {
			archiveFlags = " -cp " + jar + " -XX:SharedArchiveFile=" + file
		}
	})
	return archiveFlags
}

// archiveClasses starts and stops a server that dumps its loaded classes to the given file on exit.
func archiveClasses(t testing.TB, file string) (ok bool) {
	t.Helper()
	if os.MkdirAll(filepath.Dir(file), 0o700) != nil {
		return false
	}
	part := file + ".part"
	s := newServer(t, "initLimit=20", "syncLimit=10", "standaloneEnabled=false", "server.1=127.0.0.1:"+freePort(t)+":"+freePort(t))
	s.writeMyID(1)
	s.classes = " -cp " + jar + " -XX:+IgnoreUnrecognizedVMOptions -XX:ArchiveClassesAtExit=" + part
	s.launch()
	s.await()
	s.cmd.Process.Signal(syscall.SIGTERM)
	s.cmd.Wait() // the error is always "terminated"
	s.cmd = nil
	return os.Rename(part, file) == nil
}
