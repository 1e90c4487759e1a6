package servercmd

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/zoocfg"
)

const jaasFlag = "-Djava.security.auth.login.config="

// inConfigDir changes to a directory with a zoo.cfg, a JAAS file and the given file.
func inConfigDir(t *testing.T, name, text string) {
	t.Chdir(t.TempDir())
	for _, variable := range jvmVariables {
		t.Setenv(variable, "")
	}
	for name, text := range map[string]string{
		"zoo.cfg":   "dataDir=data\nclientPort=2181\nclientPortAddress=127.0.0.1\nadmin.enableServer=false",
		"jaas.conf": `Server { DigestLoginModule required user_ann="secret"; };`,
		name:        text,
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestJAASFileIsFoundInJVMFlags(t *testing.T) {
	for _, tt := range []struct{ variable, value, script, text string }{
		{"JVMFLAGS", "-Xmx1g " + jaasFlag + "jaas.conf", "java.env", "SERVER_JVMFLAGS=" + jaasFlag + "overridden"},
		{"KAFKA_OPTS", jaasFlag + "jaas.conf", "java.env", "not a script ("},
		{"SERVER_JVMFLAGS", jaasFlag + "jaas.conf", "java.env", `SERVER_JVMFLAGS="$SERVER_JVMFLAGS -Xmx1g"`},
		{"JVMFLAGS", "", "java.env", "\ufeffexport JVMFLAGS=\"-Dh=$(hostname) \\\r\n " + jaasFlag + "${ZOOCFGDIR}/jaas.conf\"\r\n"},
		{"JVMFLAGS", "", "zookeeper-env.sh", "F=\nJVMFLAGS=" + jaasFlag + "${F:-jaas.conf}\nJVMFLAGS+=' -ea'\nexport JVMFLAGS"},
		{"JVMFLAGS", "", "environment", "JAVA_OPTS='" + jaasFlag + "jaas.conf'\n#JAVA_OPTS=\nA=(1)\nB=<(ls)"},
	} {
		inConfigDir(t, tt.script, tt.text)
		t.Setenv(tt.variable, tt.value)
		if cfg, err := configure(t, "--config", "zoo.cfg"); err != nil || cfg.SASL.Passwords["ann"] != "secret" {
			t.Errorf("%q: got %v, %v", tt, cfg.SASL, err)
		}
		if cfg, err := configure(t, "--data", "data"); err != nil || cfg.SASL.Passwords != nil {
			t.Errorf("%q without a zoo.cfg: got %v, %v", tt, cfg.SASL, err)
		}
	}
}

func TestDebianDefaultsAreReportedUnlessTheyArePassed(t *testing.T) {
	const flags = jaasFlag + "jaas.conf -Dzookeeper.sessionRequireClientSASLAuth=true"
	inConfigDir(t, "environment", `JAVA_OPTS=""`)
	err := errors.Join(
		os.MkdirAll("etc/default", 0o700),
		os.WriteFile("etc/default/zookeeper", []byte(`JAVA_OPTS="`+flags+` -Dzookeeper.skipACL=yes"`), 0o600),
	)
	for _, dir := range []string{"etc/zookeeper/conf_example", "etc/zookeeper/second"} {
		err = errors.Join(err, os.MkdirAll(dir, 0o700), os.Link("zoo.cfg", dir+"/zoo.cfg"), os.Link("environment", dir+"/environment"))
	}
	if err := errors.Join(err, os.Symlink("conf_example", "etc/zookeeper/conf")); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		dir, passed, schemes string
		warnings             int
	}{
		{"conf", "", "[]", 1},
		{"conf_example", "", "[]", 1},
		{"second", "", "[]", 0},
		{"conf", flags, "[sasl]", 0},
	} {
		t.Setenv("JVMFLAGS", tt.passed)
		name := "etc/zookeeper/" + tt.dir + "/zoo.cfg"
		cfg, err := configure(t, "--config", name)
		if got := fmt.Sprint(cfg.EnforceAuth); err != nil || got != tt.schemes || cfg.SkipACL {
			t.Errorf("%+v: got the schemes %s, skipACL %t and error %v", tt, got, cfg.SkipACL, err)
		}
		s := settings{name: name}
		s.warnDebianRestrictions(cfg)
		got := strings.Count(fmt.Sprint(s.Warnings), "/etc/default/zookeeper: zookeeper."+requireKey)
		if got != tt.warnings || len(s.Warnings) != tt.warnings {
			t.Errorf("%+v: got the warnings %v", tt, s.Warnings)
		}
	}
}

func TestJVMFlagsConfigureTheServer(t *testing.T) {
	inConfigDir(t, "java.env", `SERVER_JVMFLAGS="-Xmx2g -Djute.maxbuffer=8388608 -Dreadonlymode.enabled=true \
		-Dzookeeper.4lw.commands.whitelist=mntr -Dzookeeper.maxWatchMemory=8G -Dzookeeper.maxMultiMemory=1G"`)
	cfg, err := configure(t, "--config", "zoo.cfg", "--set", "maxMultiMemory=2M", "--set", "maxCnxnWatchMemory=3M", "--set", "maxOutputMemory=4M")
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(cfg.MaxFrame>>20, cfg.Words, cfg.MaxWatchMemory>>30, cfg.MaxMultiMemory>>20, cfg.MaxWatchMemoryPerConn>>20, cfg.MaxOutput>>20)
	if want := "8 [mntr srvr isro] 8 2 3 4"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Release 1.2.0 starts with each of these flags. The usable flags beside them must take effect.
func TestUnusableJVMFlagsDoNotPreventTheStart(t *testing.T) {
	const (
		usable  = " -Djute.maxbuffer=8388608 -Dzookeeper.enforce.auth.enabled=true -Dzookeeper.enforce.auth.schemes=ip"
		unified = "-Dzookeeper.client.portUnification=true -Dzookeeper.ssl.clientAuth=none -Dzookeeper.ssl.keyStore.location="
	)
	for _, flags := range []string{
		"-Dzookeeper.admin.forceHttps=true",
		"-Dzookeeper.DigestAuthenticationProvider.superDigest=admin:x",
		"-Dzookeeper.ssl.crl=true",
		unified + "server.jks",
		unified + "missing.pem",
	} {
		inConfigDir(t, "java.env", `JVMFLAGS="`+flags+usable+`"`)
		cfg, err := configure(t, "--config", "zoo.cfg")
		if err != nil || cfg.MaxFrame != 8<<20 || fmt.Sprint(cfg.EnforceAuth) != "[ip]" || cfg.TLS.Cert != "" {
			t.Errorf("%s: %v, with requests of %d bytes, schemes %v and certificate %q", flags, err, cfg.MaxFrame, cfg.EnforceAuth, cfg.TLS.Cert)
		}
	}
	inConfigDir(t, "java.env", `JVMFLAGS="`+jaasFlag+`missing -Dzookeeper.sessionRequireClientSASLAuth=true`+usable+`"`)
	if _, err := configure(t, "--config", "zoo.cfg"); err == nil {
		t.Error("the server starts without the JAAS file that it requires")
	}
}

func TestJVMFlagsThatNeedAShellAreReported(t *testing.T) {
	for text, want := range map[string]string{
		"if true; then JVMFLAGS=" + jaasFlag + "jaas.conf; fi": "line 1 is not a plain assignment",
		"[ -n \"$BIG\" ] && JVMFLAGS=-Djute.maxbuffer=8388608": "line 1 is not a plain assignment",
		"\n. ./other.env":                          "line 2 is not a plain assignment",
		"for f in *.env; do . $f; done":            "line 1 is not a plain assignment",
		`[ -f "$(pwd)/a" ] && source "$(pwd)/a"`:   "line 1 is not a plain assignment",
		"JVMFLAGS=" + jaasFlag + "`pwd`/jaas.conf": "does not run the command",
		`JVMFLAGS="-ea $(cat flags)"`:              "lacks the flags that a command prints",
	} {
		inConfigDir(t, "java.env", text)
		s := settings{name: "zoo.cfg"}
		if got := s.jvmProperties(); len(got) > 0 || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0].Text, want) {
			t.Errorf("%q: got %v with warnings %v, want %q", text, got, s.Warnings, want)
		}
	}
}

func TestEmptyVariableInAJVMFlagIsReported(t *testing.T) {
	inConfigDir(t, "java.env", `JVMFLAGS="$JVMFLAGS -Dlog=$ZOOBINDIR -Djute.maxbuffer=${ZOOBINDIR:-2000} `+jaasFlag+`${ZOOBINDIR}/jaas.conf"`)
	t.Setenv("ZOOBINDIR", "")
	s := settings{name: "zoo.cfg"}
	s.jvmProperties()
	if len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0].Text, "uses $ZOOBINDIR") {
		t.Errorf("warnings: %v", s.Warnings)
	}
}

func TestServerDoesNotStartWithoutARestrictionFromItsJVMFlags(t *testing.T) {
	const (
		sasl    = "sessionRequireClientSASLAuth"
		enforce = "enforce.auth.enabled"
		require = "-Dzookeeper." + sasl + "=true"
		admin   = "admin.enableServer=true admin.serverAddress=127.0.0.1"
		secure  = "secureClientPort=2281 secureClientPortAddress=127.0.0.1 ssl.keyStore.location=a.pem ssl.trustStore.location=ca.pem"
	)
	for _, tt := range []struct {
		script, keys string
		missing      string // the key that prevents the start, if any
	}{
		{"JVMFLAGS=" + require, "", sasl},
		{`JVMFLAGS="` + require + " " + jaasFlag + `$(dirname $0)/jaas.conf"`, "", sasl},
		{"JVMFLAGS=-Dzookeeper." + enforce + "=true", "", enforce},
		{"JVMFLAGS=-Dzookeeper." + enforce + "=true", "enforce.auth.schemes=ldap", enforce},
		{"JVMFLAGS=-Dzookeeper." + enforce + "=$(cat on)", "enforce.auth.schemes=ip", enforce},
		{"JVMFLAGS=-Dzookeeper.admin.needClientAuth=true", admin, "admin.needClientAuth"},
		{"[ -f jaas.conf ] && JVMFLAGS=-Dzookeeper.ssl.ocsp=true", secure, "ssl.ocsp"},
		{"if a; then ON=true; else ON=false; fi; JVMFLAGS=-Dzookeeper." + sasl + "=$ON", "", sasl},
		{"F=" + require + "; a && JVMFLAGS=$F", "", sasl},
		{"F=(-ea " + require + `); JVMFLAGS="${F[*]}"`, "", sasl},
		{". $ZOOCFGDIR/secure.env", "", sasl},
		{": ${JVMFLAGS:=" + require + "}", "", sasl},
		{"JVMFLAGS=" + require + "\nnot a script (", "", sasl},

		{"JVMFLAGS=" + require, sasl + "=false", ""},
		{"JVMFLAGS=" + require, jaasProperty + "=", ""},
		{"JVMFLAGS='" + require + " -Dzookeeper." + sasl + "=false'", "", ""},
		{"JVMFLAGS='" + require + " " + jaasFlag + "jaas.conf'; a && JVMFLAGS+=' -ea'", "", ""},
		{"JVMFLAGS=" + jaasFlag + "$(pwd)/jaas.conf", "", ""},
		{"a && JVMFLAGS='-Djute.maxbuffer=2000 -Dzookeeper." + sasl + "=false'", "", ""},
		{"a && CLIENT_JVMFLAGS=-Dzookeeper.ssl.crl=true", secure, ""},
		{"a && JVMFLAGS=-Dzookeeper.ssl.crl=true", secure + " ssl.clientAuth=none", ""},
		{"a && JVMFLAGS='-Dzookeeper.ssl.crl=true -Dzookeeper.ssl.quorum.crl=true'", "", ""},
		{"# JVMFLAGS=" + require + "\nnot a script (", "", ""},
		{"A=1; a && B=${A@a}${A@K}${!A[@]}$((A++))", "", ""},
		{". ./java.env; . ./missing.env", "", ""},
	} {
		inConfigDir(t, "java.env", tt.script)
		if err := os.WriteFile("secure.env", []byte("JVMFLAGS="+require), 0o600); err != nil {
			t.Fatal(err)
		}
		args := []string{"--config", "zoo.cfg"}
		for key := range strings.FieldsSeq(tt.keys) {
			args = append(args, "--set", key)
		}
		_, err := configure(t, args...)
		refused := strings.Contains(fmt.Sprint(err), "-Dzookeeper."+tt.missing+" restricts access")
		if tt.missing == "" && err != nil || tt.missing != "" && !refused {
			t.Errorf("%q: got %v", tt, err)
		}
	}
}

// Release 1.2.0 correctly serves without a restriction whose condition is false.
func TestRestrictionBehindAFalseConditionDoesNotPreventTheStart(t *testing.T) {
	t.Setenv("SASL", "")
	t.Setenv("ZOOBINDIR", "")
	for script, wantRefused := range map[string]bool{
		`if [ "$SASL" = true ]; then REQUIRE; fi`:                  false,
		`if [ $SASL = true ]; then REQUIRE; fi`:                    false,
		`if [ "${SASL:-no}" != yes ]; then A=1; else REQUIRE; fi`:  false,
		`if [[ $SASL == t* && -n $(id) ]]; then REQUIRE; fi`:       false,
		`[ -f "$ZOOCFGDIR/missing.conf" ] && a && REQUIRE`:         false,
		`test -z "$SASL" || { REQUIRE; }`:                          false,
		`[ ! -f jaas.conf ] && REQUIRE`:                            false,
		`: ${SASL:=false}; [ "$SASL" = true ] && REQUIRE`:          false,
		`SASL=false; if $SASL; then REQUIRE; fi`:                   false,
		`case "$SASL" in true|yes) REQUIRE;; *) A=1;; esac`:        false,
		`[ -f missing ] && . ./missing; [ -n "$SASL" ] && REQUIRE`: false,
		`[ "${SASL:-0}" -eq 1 -a -f jaas.conf ] && REQUIRE`:        false,
		`[ -n "$SASL" -o -f jaas.conf ] && REQUIRE`:                true,
		`B=${SASL:=true}; [ "$SASL" = true ] && REQUIRE`:           true,
		`echo REQUIRE`: false,
		`SASL=true; if [ "$SASL" = true ]; then REQUIRE; fi`:     true,
		`if [ $SASL != true ]; then A=1; else REQUIRE; fi`:       true,
		`if [ -n "$SASL" ]; then A=1; elif a; then REQUIRE; fi`:  true,
		`a && SASL=true; B=$SASL; [[ $B = true ]] && REQUIRE`:    true,
		`: ${SASL:=true}; [ "$SASL" = true ] && REQUIRE`:         true,
		`SASL=$(cat on); [ "$SASL" = true ] && REQUIRE`:          true,
		`. $(dirname $0)/vars; [ "$SASL" = true ] && REQUIRE`:    true,
		`[ -f "$ZOOBINDIR/../conf/jaas.conf" ] && REQUIRE`:       true,
		`f() { [ -n "$SASL" ] && REQUIRE; }; SASL=1; f`:          true,
		`SASL=yes; case $SASL in no) ;; true|y*) REQUIRE;; esac`: true,
		`if [ -n "$SASL" ]; then A=1; else eval "REQUIRE"; fi`:   true,
	} {
		inConfigDir(t, "java.env", strings.ReplaceAll(script, "REQUIRE", "JVMFLAGS=-Dzookeeper.sessionRequireClientSASLAuth=true"))
		_, err := configure(t, "--config", "zoo.cfg")
		if wantRefused && !strings.Contains(fmt.Sprint(err), "restricts access") || !wantRefused && err != nil {
			t.Errorf("%s: got %v", script, err)
		}
	}
}

func TestLoopsAndFunctionsHideOnlyWhatTheyCanChange(t *testing.T) {
	const key = "sessionRequireClientSASLAuth"
	t.Setenv("SASL", "")
	expand := strings.NewReplacer("TEST", `[ "$SASL" = true ]`, "REQUIRE", "JVMFLAGS=-Dzookeeper."+key+"=true")
	for _, tt := range []struct {
		script  string
		refused bool
	}{
		{`log() { echo "$@" >&2; }; log hello; TEST && REQUIRE`, false},
		{`f() { local a=$1; [[ -n $a ]] || return; B=$a; }; f 1; TEST && REQUIRE`, false},
		{`for jar in lib/*.jar; do CLASSPATH=$CLASSPATH:$jar; done; TEST && REQUIRE`, false},
		{`while [ -z "$A" ]; do A=1; done; [ -f missing ] && REQUIRE`, false},

		{`f() { echo; }; SASL=true; TEST && REQUIRE`, true},
		{`f() { SASL=$1; }; SASL=false; f true; TEST && REQUIRE`, true},
		{`f() { : ${SASL:=$1}; }; f true; TEST && REQUIRE`, true},
		{`f() { export "$1"; }; f SASL=true; TEST && REQUIRE`, true},
		{`f() { printf -v SASL true; }; f; TEST && REQUIRE`, true},
		{`f() { ((SASL=1)); }; f; [ -n "$SASL" ] && REQUIRE`, true},
		{`f() { echo >made; }; f; [ -f made ] && REQUIRE`, true},
		{`test() { true; }; test -n "" && REQUIRE`, true},
		{`eval "$A"; f() { echo; }; TEST && REQUIRE`, true},
		{`for SASL in true; do :; done; TEST && REQUIRE`, true},
		{`for a in true; do :; done; B=$a; SASL=$B; TEST && REQUIRE`, true},
		{`for a in true; do :; done; b && SASL=$a; TEST && REQUIRE`, true},
		{`for a in true; do :; done; B=a; SASL=${!B}; TEST && REQUIRE`, true},
		{`for a in true; do :; done; case true in $a) REQUIRE;; esac`, true},
		{`for a in .on; do :; done; . ./zoo.cfg$a; TEST && REQUIRE`, true},
		{`for a in 1; do echo; done >made; [ -f made ] && REQUIRE`, true},
		{`for a in 1 2; do f() { :; }; TEST && REQUIRE; SASL=true; done`, true},
		{`while read SASL; do :; done; TEST && REQUIRE`, true},
	} {
		inConfigDir(t, "java.env", expand.Replace(tt.script))
		_, err := configure(t, "--config", "zoo.cfg")
		if tt.refused && !strings.Contains(fmt.Sprint(err), "add --set "+key+"=false") || !tt.refused && err != nil {
			t.Errorf("%s: got %v", tt.script, err)
		}
		if _, err := configure(t, "--config", "zoo.cfg", "--set", key+"=false"); err != nil {
			t.Errorf("%s with the suggested option: got %v", tt.script, err)
		}
	}
}

func TestSetLiftsEveryRestriction(t *testing.T) {
	for key := range strings.FieldsSeq(`sessionRequireClientSASLAuth enforce.auth.enabled ssl.crl ssl.ocsp
		ssl.quorum.crl ssl.quorum.ocsp admin.forceHttps admin.needClientAuth`) {
		inConfigDir(t, "java.env", "a && JVMFLAGS=-Dzookeeper."+key+"=true")
		s := settings{name: "zoo.cfg"}
		var err error
		if s.Config, err = zoocfg.Parse(s.name, []byte(key+"=false")); err != nil {
			t.Fatal(err)
		}
		if s.jvmProperties(); len(s.unapplied) > 0 {
			t.Errorf("%s=false leaves %v", key, s.unapplied)
		}
		if _, err := configure(t, "--config", "zoo.cfg", "--set", key+"=false"); err != nil {
			t.Errorf("--set %s=false: %v", key, err)
		}
	}
}

// loadJVMFlags returns the settings after applying the flags to a zoo.cfg with the given lines.
func loadJVMFlags(t *testing.T, lines, flags string) *settings {
	t.Helper()
	inConfigDir(t, "java.env", `SERVER_JVMFLAGS="`+flags+`"`)
	s := &settings{name: "zoo.cfg"}
	var err error
	if s.Config, err = zoocfg.Parse(s.name, []byte(lines)); err != nil {
		t.Fatal(err)
	}
	if err := s.LoadSASL(s.name, s.usedJVMProperties(), os.ReadFile); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestAppliedJVMFlagsAreLoggedWithoutValues(t *testing.T) {
	s := loadJVMFlags(t, "maxCnxns=5", "-Dzookeeper.skipACL=yes -Dzookeeper.DigestAuthenticationProvider.superDigest=super:secret"+
		" -Dzookeeper.maxCnxns=7 -Dzookeeper.tickTime=1 -Dzookeeper.forceSync=no")
	const want = "using the JVM flag -Dzookeeper.DigestAuthenticationProvider.superDigest from SERVER_JVMFLAGS\n" +
		"using the JVM flag -Dzookeeper.skipACL from SERVER_JVMFLAGS"
	if got := strings.Join(s.jvmNotices(), "\n"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSkipACLCausesAWarning(t *testing.T) {
	for _, tt := range []struct {
		file, flags string
		want        bool
	}{
		{"skipACL=yes", "", true},
		{"", "-Dzookeeper.skipACL=yes", true},
		{"skipACL=no", "", false},
	} {
		s := loadJVMFlags(t, tt.file, tt.flags)
		s.baseConfig()
		if got := fmt.Sprint(s.Warnings); strings.Contains(got, "skipACL is yes, so every client") != tt.want {
			t.Errorf("%q with %q: got the warnings %s", tt.file, tt.flags, got)
		}
	}
}

func TestMaxBufferFlagFitsTheSegmentsOfOtherMembers(t *testing.T) {
	const members = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n"
	for _, tt := range []struct {
		lines      string
		flag, want int // in MiB
		warns      bool
	}{
		{members, 15, 15, false},
		{members, 32, 15, true},
		{members + "preAllocSize=65536", 32, 15, true},
		{members + "preAllocSize=8192", 8, 7, true},
		{members + "preAllocSize=1024", 8, 4, true},
		{members + "jute.maxbuffer=33554432", 32, 32, false},
	} {
		s := loadJVMFlags(t, tt.lines, fmt.Sprint("-Djute.maxbuffer=", tt.flag<<20))
		s.limitMaxBufferFlag()
		if s.MaxBuffer != tt.want<<20 || strings.Contains(fmt.Sprint(s.Warnings), "stop all members") != tt.warns {
			t.Errorf("%+v: got %d bytes with warnings %v", tt, s.MaxBuffer, s.Warnings)
		}
	}
}

func TestMaxBufferFlagIsLimitedOnlyInAnEnsemble(t *testing.T) {
	inConfigDir(t, "java.env", "JVMFLAGS=-Djute.maxbuffer=33554432")
	if cfg, err := configure(t, "--config", "zoo.cfg"); err != nil || cfg.MaxFrame != 32<<20 {
		t.Errorf("a standalone server accepts %d bytes: %v", cfg.MaxFrame, err)
	}
	cfg, err := configure(t, "--config", "zoo.cfg", "--id", "1", "--member", "1=127.0.0.1:2888,2=127.0.0.1:2889,3=127.0.0.1:2890")
	if err != nil || cfg.MaxFrame != 15<<20 {
		t.Errorf("a member accepts %d bytes: %v", cfg.MaxFrame, err)
	}
}

const requireKey = "sessionRequireClientSASLAuth"

var scriptAbbreviations = strings.NewReplacer(
	"TEST", `[ "$SASL" = true ]`,
	"REQUIRE", "JVMFLAGS=-Dzookeeper."+requireKey+"=true",
	"FLAG", "-Dzookeeper."+requireKey,
	"OPTS", "JVMFLAGS",
)

func TestRestrictionIsInactiveOnlyIfThatIsProved(t *testing.T) {
	t.Setenv("SASL", "")
	check := func(script string, wantRefused bool) {
		t.Helper()
		inConfigDir(t, "java.env", scriptAbbreviations.Replace(script))
		if err := os.WriteFile("returns.env", []byte("SASL=true; [ -f zoo.cfg ] && return; SASL=false"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := configure(t, "--config", "zoo.cfg")
		if wantRefused && !strings.Contains(fmt.Sprint(err), "add --set "+requireKey+"=false") || !wantRefused && err != nil {
			t.Errorf("%s: got %v", script, err)
		}
	}
	for _, script := range []string{
		`let SASL=1; [ -n "$SASL" ] && REQUIRE`,
		`((SASL=1)); [ -n "$SASL" ] && REQUIRE`,
		`A=SASL=1; echo $((A)); [ -n "$SASL" ] && REQUIRE`,
		`A=SASL=1; [[ $A -eq 1 ]]; [ -n "$SASL" ] && REQUIRE`,
		`printf -v SASL true; TEST && REQUIRE`,
		`mapfile -t SASL <<<true; TEST && REQUIRE`,
		`builtin read SASL <<<true; TEST && REQUIRE`,
		`command read SASL <<<true; TEST && REQUIRE`,
		`C=eval; $C SASL=true; TEST && REQUIRE`,
		`declare -n R=SASL; SASL=false; R=true; TEST && REQUIRE`,
		`declare -n R=OPTS; R=FLAG=true`,
		`declare -l SASL; SASL=TRUE; TEST && REQUIRE`,
		`readonly SASL=true; export SASL=false; TEST && REQUIRE`,
		`trap SASL=true DEBUG; SASL=false; TEST && REQUIRE`,
		`SASL=true; SASL=false & TEST && REQUIRE`,
		`SASL=true; local SASL=false; TEST && REQUIRE`,
		`REQUIRE; return; OPTS=`,
		`REQUIRE; exit; OPTS=`,
		`. ./returns.env; TEST && REQUIRE`,
		`f() { REQUIRE; }; OPTS=-ea; f`,
		`f() { F=FLAG=true; }; eval f; OPTS=$F`,
		`[ $(id -u) = 0 ] && A=1; [ $(id -g) = 0 ] && B=1; [ "$A$A$B" = 1 ] && REQUIRE`,
		`[ $(id -u) = 0 ] && F=FLAG=true; [ $(id -g) = 0 ] && F=; [ $(id -u) = 0 ] && OPTS=$F`,
		`ON=false; read ON <<<true; OPTS=FLAG=$ON`,
		`read SASL <<<1; OPTS=${SASL:+FLAG=true}`,
		`F=FLAG=true; eval 'OPTS=$F'`,
		`eval OPTS=FLAG="true"`,
		`for f in FLAG=true; do OPTS="$OPTS $f"; done`,
		`while read f; do OPTS=$f; done <<<FLAG=true`,
		"while read f; do OPTS=$f; done <<END\nFLAG=true\nEND",
		`touch made; [ -f made ] && REQUIRE`,
		`A=$(touch made); [ -f made ] && REQUIRE`,
		`[ -f jaas.* ] && REQUIRE`,
		`[ -n "${SASL+set}" ] && REQUIRE`,
		`[ -n "$RANDOM" ] && REQUIRE`,
		`[ $SASL = a -o a = a ] || REQUIRE`,
		`REQUIRE; ` + strings.Repeat(`[ $(id -u) = 0 ] && OPTS+=" -D$((A+1))"; A=1$A; `, 20) + `F=$OPTS; OPTS=; test -d . && OPTS=$F`,
	} {
		check(script, true)
	}
	for _, script := range []string{
		// These three follow the style of Debian, Bitnami and Confluent.
		"NAME=zookeeper\nZOOCFGDIR=/etc/$NAME/conf\nZOOCFG=\"$ZOOCFGDIR/zoo.cfg\"\nJMXLOCALONLY=false\nJAVA_OPTS=\"\"\n#REQUIRE",
		". /missing/liblog.sh\nvars=(A B)\nfor v in \"${vars[@]}\"; do f=\"${v}_FILE\"\n" +
			"if [[ -r \"${!f:-}\" ]]; then export \"${v}=$(< \"${!f}\")\"; unset \"$f\"; else warn skipped; fi\n# REQUIRE\ndone\n" +
			"export OPTS=\"${OPTS:-} -Xmx${HEAP:-1024}m FLAG=false\"",
		`if [ "x$HEAP" = x ]; then export HEAP="-Xmx512M"; fi; base=$(dirname $0); TEST && REQUIRE`,

		`set -eu; ulimit -n 4096; umask 027; mkdir -p logs; /opt/bin/prepare; printf '%s\n' a; TEST && REQUIRE`,
		`if command -v java >/dev/null; then A=1; fi; TEST && REQUIRE`,
		`H=$(hostname -f | cut -d. -f1); [ -f missing ] && REQUIRE`,
		`V=$(unknown); N=4; M=$((N * 2)); TEST && REQUIRE`,
		`read A <zoo.cfg; let B=1; SASL=false; TEST && REQUIRE`,
		`TEST && REQUIRE; eval "$A"; unknown`,
		`SASL=true; unset SASL; TEST && REQUIRE`,
		`readonly SASL=FALSE; [ "${SASL,,}" = true ] && REQUIRE`,
		`if [ $(id -u) = 0 ]; then SASL=no; else SASL=off; fi; TEST && REQUIRE`,
		`[ $SASL = true -a -f jaas.conf ] && REQUIRE`,
		`for a in 1 2; do for b in *; do OPTS="$OPTS -Da=$a$b"; TEST && REQUIRE; done; done`,
		`f() { unknown; REQUIRE; }`,
		`f() { f; }; f; while true; do A=a$A; done`,
		`REQUIRE; OPTS=-ea`,
		`OPTS=FLAG=false; ` + strings.Repeat(`a && OPTS="$OPTS -Da=$(b) FLAG=false -D$c"; `, 20),
		`SERVER_OPTS=FLAG=true; OPTS=FLAG=false`,
	} {
		check(script, false)
	}
}

// If bash ends a generated script with the flag set, mw must apply the flag or report it.
func TestNoRestrictionThatBashActivatesIsMissed(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip(err)
	}
	commands := strings.Split(`A=1;A=;B=1;B=$A;A=${B:-1};A=${B+1};: ${A:=1};unset A;export A=1 B=$A;A+=1;let A=1;((B=1));`+
		`printf -v A 1;read B <<<1;mapfile -t A <<<1;declare -n B=A;readonly A;local A=;eval A=1;return;break;f;`+
		`F=FLAG=true;F=;OPTS=$F;OPTS=;OPTS=FLAG=$A;OPTS=${B:+$F};OPTS+=" FLAG=false";REQUIRE;REQUIRE`, ";")
	conditions := []string{`[ "$A" = 1 ]`, `[ -z "$B" ]`, `[[ $A != "$B" ]]`, `[ $A = 1 -o -n "$B" ]`, `[ -d . ]`, `! [ -d . ]`, `false`}
	forms := []string{
		"%[2]s", "%[2]s", "%[2]s; %[3]s", "%s && %[2]s", "%s || %[2]s", "if %s; then %s; else %s; fi",
		"for i in 1 2; do %s && %s; %s; done", "case $A in 1) %[2]s;; *) %[3]s;; esac",
	}
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(list []string) string { return list[random.IntN(len(list))] }
	statement := func(commands []string) string {
		return fmt.Sprintf(pick(forms), pick(conditions), pick(commands), pick(commands)) + "\n"
	}
	inConfigDir(t, "java.env", "")
	for _, name := range []string{"A", "B", "F"} {
		t.Setenv(name, "")
	}
	withoutCall := slices.DeleteFunc(slices.Clone(commands), func(c string) bool { return c == "f" })
	scripts := make([]string, 500)
	var program strings.Builder
	for i := range scripts {
		script := "f() { " + statement(withoutCall) + "}\n"
		for range 2 + random.IntN(4) {
			script += statement(commands)
		}
		scripts[i] = scriptAbbreviations.Replace(script)
		if err := os.WriteFile(fmt.Sprint(i), []byte(scripts[i]), 0o600); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&program, "(. ./%d; printf %%s \"$JVMFLAGS\"); echo\n", i)
	}
	cmd := exec.Command(bash)
	cmd.Stdin = strings.NewReader(program.String())
	output, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	isOn := func(properties map[string]string) bool {
		return slices.Contains([]string{"true", "1"}, properties["zookeeper."+requireKey])
	}
	active := 0
	for i, flags := range strings.Split(string(output), "\n") {
		if !isOn(maps.Collect(systemProperties(flags))) {
			continue
		}
		active++
		if err := os.Rename(fmt.Sprint(i), "java.env"); err != nil {
			t.Fatal(err)
		}
		s := settings{name: "zoo.cfg"}
		if !isOn(s.jvmProperties()) && s.unapplied[requireKey] == nil {
			t.Errorf("mw misses the flag in:\n%s", scripts[i])
		}
	}
	if active < 50 {
		t.Errorf("only %d scripts activate the flag", active)
	}
}

// Each conditional suffix doubles the possible values of a flag, unless widening merges them.
func TestValuesOfAFlagDoNotGrowExponentially(t *testing.T) {
	script := "OPTS=-Dzookeeper.4lw.commands.whitelist=srvr\n"
	for i := range 10 {
		script += fmt.Sprintf("[ -x /missing/$(id -u) ] && OPTS=$OPTS,word%d\n", i)
	}
	inConfigDir(t, "java.env", scriptAbbreviations.Replace(script))
	if n := len(possibleJVMFlags(".", []string{"java.env"})); n > 2*maxValues {
		t.Fatalf("got %d lists of flags, want at most %d", n, 2*maxValues)
	}

	t.Setenv("SASL", "")
	inConfigDir(t, "java.env", scriptAbbreviations.Replace(`OPTS=-Dzookeeper.4lw.commands.whitelist=srvr
		for word in conf cons dirs envi mntr ruok stat wchs; do OPTS="$OPTS,$word"; done
		TEST && REQUIRE`))
	if _, err := configure(t, "--config", "zoo.cfg"); err != nil {
		t.Error(err)
	}
}

func TestRestrictionAfterTheStepLimitPreventsTheStart(t *testing.T) {
	long := strings.Repeat(":\n", maxScriptSteps+1)
	for script, wantRefused := range map[string]bool{
		"true && REQUIRE":                 true,
		"F=FLAG=true; true && OPTS=$F":    true,
		". ./secure.env":                  true,
		"true && . $ZOOCFGDIR/secure.env": true,
		"true && OPTS=FLAG=false":         false,
		"P=java.env; . ./$P; . ././$P":    false,
	} {
		inConfigDir(t, "java.env", long+scriptAbbreviations.Replace(script))
		if err := os.WriteFile("secure.env", []byte(scriptAbbreviations.Replace("REQUIRE")), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := configure(t, "--config", "zoo.cfg")
		if wantRefused && !strings.Contains(fmt.Sprint(err), "restricts access") || !wantRefused && err != nil {
			t.Errorf("%s: got %v", script, err)
		}
	}
}

// No script may cause a panic, and a script without a ZooKeeper flag must not yield such a flag.
func FuzzJVMScripts(f *testing.F) {
	for _, script := range []string{
		`if TEST; then REQUIRE; elif [[ $A == a* && -f $B ]]; then export OPTS+=" $(id)"; fi`,
		`f() { local -r a=${1:-x}; return; }; for i in 1 {2..4}; do f "${i/1/2}" >/dev/null; done`,
		`A=(1 [2]=b); B=$((A[0] + 1)); case ${A[@]} in 1|?) : ${C:=${#B}};; *) unset A;; esac`,
		"while read a; do eval $a; done <<END\nFLAG=${!a}\nEND",
		`P=java.env; . $P; source zoo.cfg; ( [ ! -n "$P" -o $P -eq 1 ] ) | cat <(ls) &`,
		`not a script (`,
	} {
		f.Add(scriptAbbreviations.Replace(script))
	}
	f.Fuzz(func(t *testing.T, script string) {
		mayInclude := strings.Contains(script, ". ") || strings.Contains(script, "source")
		if mayInclude && strings.Contains(script, "/") {
			t.Skip("the script may include a file outside its directory")
		}
		inConfigDir(t, "java.env", script)
		s := settings{name: "zoo.cfg"}
		if s.jvmProperties(); len(s.unapplied) > 0 && !strings.Contains(script, "z") {
			t.Errorf("got the flags %v", s.unapplied)
		}
	})
}
