package servercmd

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/urfave/cli/v2"
)

const (
	jaasFlag    = "-Djava.security.auth.login.config="
	requireFlag = "-Dzookeeper.sessionRequireClientSASLAuth=true"
	saslFlags   = jaasFlag + "jaas.conf " + requireFlag
)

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

func TestPlainAssignmentsAreApplied(t *testing.T) {
	for _, tt := range []struct{ variable, value, script, text string }{
		{"JVMFLAGS", "-Xmx1g " + jaasFlag + "jaas.conf", "java.env", "SERVER_JVMFLAGS=" + jaasFlag + "overridden"},
		{"KAFKA_OPTS", jaasFlag + "jaas.conf", "java.env", "#!/bin/sh\n# . other.env\n"},
		{"JAVA_TOOL_OPTIONS", `-Dname='a b' "` + jaasFlag + `jaas.conf"`, "java.env", ""},
		{"EXTRA_ARGS", "-name zookeeper -loggc " + jaasFlag + "jaas.conf", "java.env", ""},
		{"_JAVA_OPTIONS", jaasFlag + "jaas.conf", "java.env", ""},
		{"SERVER_JVMFLAGS", jaasFlag + "jaas.conf", "java.env", `SERVER_JVMFLAGS="$SERVER_JVMFLAGS -Xmx${NOT_SET}m -Dzookeeper.log.dir=$NOT_SET"`},
		{"JVMFLAGS", "", "java.env", "\ufeffexport JVMFLAGS=\"-ea \\\r\n " + jaasFlag + "${ZOOCFGDIR}/jaas.conf\"\r\n"},
		{"JVMFLAGS", "", "zookeeper-env.sh", "F=\nJVMFLAGS=" + jaasFlag + "${F:-jaas.conf}\nJVMFLAGS+=' -ea'\nexport JVMFLAGS"},
		{"JVMFLAGS", "", "environment", "JAVA_OPTS='" + jaasFlag + "jaas.conf'; CLASSPATH=$NOT_SET:a.jar\n#JAVA_OPTS="},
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

func TestOtherScriptsAreRefusedUntilAShellSourcesThem(t *testing.T) {
	for _, text := range []string{
		`source "$(dirname "${BASH_SOURCE[0]}")/secure.env"`, ". ./secure.env", "if true; then A=1; fi", "[ -f a ] && A=1", "f() { A=1; }",
		"JVMFLAGS=$(cat flags)", "JVMFLAGS=\"-Dh=`hostname`\"", "A=${B:-$(id)}", "A=<(ls)", "A=$((1))", "A=(1)", "A[0]=1", "A=${B:=1}", "A=${B/a/b}",
		"A=${!B}", `A=a\ b`, "A=$0", "A=1 eval b", "A=1 &", "A=1 >file", "declare -n A=JVMFLAGS", "export -n A", `export "$A"`, "unset JVMFLAGS", "not a script (",
		"\xff\xfeA\x00=\x001\x00",
	} {
		inConfigDir(t, "java.env", "# JVM flags\n"+text)
		_, err := configure(t, "--config", "zoo.cfg")
		if !strings.Contains(fmt.Sprint(err), "java.env:2:") || !strings.Contains(cmdline.HintFor(err), "ExecStart=") {
			t.Errorf("%s: got %v", text, err)
		}
		t.Setenv("JVMFLAGS", saslFlags)
		if cfg, err := configure(t, "--config", "zoo.cfg", "--jvm-env-sourced"); err != nil || fmt.Sprint(cfg.EnforceAuth) != "[sasl]" {
			t.Errorf("%s, sourced: got the schemes %v, %v", text, cfg.EnforceAuth, err)
		}
	}
}

func TestFlagsThatCannotBeAppliedPreventTheStart(t *testing.T) {
	const unified = "-Dzookeeper.client.portUnification=true -Dzookeeper.ssl.clientAuth=none -Dzookeeper.ssl.keyStore.location="
	for flags, want := range map[string]string{
		"$NOT_SET":   "uses $NOT_SET",
		"-D$NOT_SET": "uses $NOT_SET",
		"-Dzookeeper.enforce.auth.enabled=$NOT_SET":            "uses $NOT_SET",
		jaasFlag + "${NOT_SET}/jaas.conf":                      "uses $NOT_SET",
		"@flags":                                               "reads more flags from a file",
		"-XX:VMOptionsFile=flags":                              "reads more flags from a file",
		"-Djava.security.manager":                              "cannot be enforced",
		requireFlag:                                            "requires SASL",
		jaasFlag + "missing":                                   "is unreadable",
		"-Dzookeeper.enforce.auth.enabled=ture":                "must be true or false",
		"-Dzookeeper.DigestAuthenticationProvider.enabled=yes": "must be true or false",
		"-Dzookeeper.DigestAuthenticationProvider.enabled":     "must be true or false",
		unified + "server.jks":                                 "is not a PEM file",
		unified + "a.pem -Djdk.tls.server.protocols=TLSv1.3":   "cannot be enforced",
	} {
		inConfigDir(t, "java.env", `JVMFLAGS="-ea `+flags+`"`)
		if _, err := configure(t, "--config", "zoo.cfg"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", flags, err, want)
		}
	}
	inConfigDir(t, "java.env", noAutocreateVariable+"=1")
	if _, err := configure(t, "--config", "zoo.cfg"); !strings.Contains(fmt.Sprint(err), "datadir.autocreate=false") {
		t.Errorf("%s: got %v", noAutocreateVariable, err)
	}
}

func TestDebianDefaultsApplyToDebiansDirectory(t *testing.T) {
	inConfigDir(t, "environment", `JAVA_OPTS=""`)
	err := errors.Join(os.MkdirAll("etc/default", 0o700), os.WriteFile("etc/default/zookeeper", []byte(`JAVA_OPTS="`+saslFlags+`"`), 0o600))
	for _, dir := range []string{"etc/zookeeper/conf_example", "etc/zookeeper/second"} {
		err = errors.Join(err, os.MkdirAll(dir, 0o700), os.Link("zoo.cfg", dir+"/zoo.cfg"), os.Link("environment", dir+"/environment"))
	}
	if err := errors.Join(err, os.Symlink("conf_example", "etc/zookeeper/conf")); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]string{"conf": "[sasl]", "conf_example": "[sasl]", "second": "[]"} {
		cfg, err := configure(t, "--config", "etc/zookeeper/"+dir+"/zoo.cfg")
		if got := fmt.Sprint(cfg.EnforceAuth); err != nil || got != want {
			t.Errorf("%s: got the schemes %s, %v, want %s", dir, got, err, want)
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

func TestMemberAppliesTheWholeMaxBufferFlag(t *testing.T) {
	inConfigDir(t, "java.env", "JVMFLAGS=-Djute.maxbuffer=33554432")
	if cfg, warnings, err := loadZooCfg(t, everyFeature, "--id=1"); err != nil || warnings != "" || cfg.MaxFrame != 32<<20 {
		t.Errorf("a member accepts %d bytes, with the warnings %q: %v", cfg.MaxFrame, warnings, err)
	}
}

func TestAppliedJVMFlagsAreLoggedWithoutValues(t *testing.T) {
	inConfigDir(t, "java.env", `SERVER_JVMFLAGS="-Dzookeeper.skipACL=yes -Dzookeeper.DigestAuthenticationProvider.superDigest=super:secret
		-Dzookeeper.maxCnxns=7 -Dzookeeper.tickTime=1 -Dzookeeper.forceSync=no"`)
	s := new(settings)
	runAsServer(t, []string{"--config", "zoo.cfg", "--set", "maxCnxns=5"}, func(c *cli.Context) {
		if _, err := s.load(c); err != nil {
			t.Error(err)
		}
	})
	const want = "using the JVM flag -Dzookeeper.DigestAuthenticationProvider.superDigest from SERVER_JVMFLAGS\n" +
		"using the JVM flag -Dzookeeper.skipACL from SERVER_JVMFLAGS"
	if got := strings.Join(s.jvmNotices(), "\n"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPlainAssignmentsMatchBash(t *testing.T) {
	t.Setenv("JVMFLAGS", "")
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	assignment := func() string {
		part := func() string {
			return pick("-x", `"a b"`, `'$A'`, `$A`, `"$B"`, `"${A:-c d}"`, `${B:-$A}`, `"\$\"\a"`, `$JVMFLAGS`, `""`, "*", "{a,b}.")
		}
		return pick("A", "B", "JVMFLAGS") + pick("=", "=", "+=") + part() + part()
	}
	var program, want strings.Builder
	for range 300 {
		script := "A= B= JVMFLAGS=\n"
		for range 4 {
			if random.IntN(2) == 0 {
				script += assignment() + " " + assignment() + "\n"
			} else {
				script += strings.ReplaceAll("export "+assignment()+" "+assignment()+"\n", "{a,b}", "")
			}
		}
		vars := shellVariables{}
		if err := vars.parse("java.env", script); err != nil {
			t.Fatalf("%s: %v", script, err)
		}
		fmt.Fprintf(&program, "%sprintf '%%s\\n' \"$A|$B|$JVMFLAGS\"\n", script)
		fmt.Fprintf(&want, "%s|%s|%s\n", vars["A"], vars["B"], vars["JVMFLAGS"])
	}
	cmd := exec.Command("bash")
	cmd.Stdin = strings.NewReader(program.String())
	got, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(want.String(), "\n")
	for i, line := range strings.Split(string(got), "\n") {
		if line != lines[i] {
			t.Fatalf("script %d: bash has %q, mw has %q", i, line, lines[i])
		}
	}
}

// runExecStart runs a line of a systemd unit, and returns its output.
func runExecStart(line string) (string, error) {
	command, quoted, _ := strings.Cut(strings.TrimPrefix(line, "ExecStart="), " '")
	// These are the escapes of systemd.service(5).
	script := strings.NewReplacer(`\\`, `\`, `\'`, `'`, "$$", "$", "%%", "%").Replace(strings.TrimSuffix(quoted, "'"))
	args := append(strings.Fields(command), script)
	output, err := exec.Command(args[0], args[1:]...).Output()
	return string(output), err
}

// The line must export the flags of included files, keep the arguments, and fail if an include is missing.
// It must also read a script that is created later.
func TestExecStartSourcesTheScripts(t *testing.T) {
	inConfigDir(t, "zookeeper-env.sh", `source "$(dirname "${BASH_SOURCE[0]}")/secure.env"; [ -f missing ] && A=1`)
	const argument = `a 'b' "c" $D \ 100%`
	dir, _ := os.Getwd()
	line := execStart(dir, []string{"sh", "-c", `printf '%s|' "$JVMFLAGS" "$MW_SERVER_JVM_ENV_SOURCED" "$0"`, argument})
	if output, err := runExecStart(line); err == nil {
		t.Errorf("the line runs without the included file, and prints %q", output)
	}
	err := errors.Join(os.WriteFile("secure.env", []byte("JVMFLAGS="+requireFlag), 0o600), os.WriteFile("java.env", []byte(`JVMFLAGS+=" -ea"`), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	output, err := runExecStart(line)
	if want := requireFlag + " -ea|true|" + argument + "|"; err != nil || output != want {
		t.Errorf("%s: got %q, %v, want %q", line, output, err, want)
	}
}

func TestExecStartNeedsTheVariablesOfTheStartScript(t *testing.T) {
	inConfigDir(t, "java.env", `if [ -f "${ZOOBINDIR}/secure.env" ]; then . "${ZOOBINDIR}/secure.env"; fi`)
	dir, _ := os.Getwd()
	for value, starts := range map[string]bool{"": false, dir: true} {
		t.Setenv("ZOOBINDIR", value)
		if _, err := runExecStart(execStart(dir, []string{"true"})); (err == nil) != starts {
			t.Errorf("ZOOBINDIR=%s: got %v", value, err)
		}
	}
}

func TestUnquotedFlagsAreNotLeftToAShell(t *testing.T) {
	inConfigDir(t, "environment", "A=$(true)\nJAVA_OPTS=-Xmx1g "+saslFlags)
	if _, err := configure(t, "--config", "zoo.cfg"); !strings.Contains(fmt.Sprint(err), "environment:2: put quotes") || cmdline.HintFor(err) != "" {
		t.Errorf("got %v, with the hint %q", err, cmdline.HintFor(err))
	}
}

// No script may cause a panic, and each property must come from the script's text.
func FuzzJVMScripts(f *testing.F) {
	f.Add(`export A=1 JVMFLAGS="$JVMFLAGS ${B:-'-Da=b'} -Dc=$C"; JAVA_TOOL_OPTIONS+='"-Dd=e f"'`)
	f.Add(`if a; then . $(b); fi`)
	f.Fuzz(func(t *testing.T, script string) {
		vars := shellVariables{noAutocreateVariable: ""}
		for _, variable := range jvmVariables {
			vars[variable] = ""
		}
		if len(script) > 200 || vars.parse("java.env", script) != nil { // A long script can double a variable many times.
			return
		}
		if properties, _, _ := systemProperties(vars); len(properties) > 0 && !strings.ContainsAny(script, "D$") {
			t.Errorf("got the properties %v", properties)
		}
	})
}
