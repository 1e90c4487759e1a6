package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/rogpeppe/go-internal/testscript"
)

// TestInteropAPI uses the HTTP API with curl, through nginx, from another network namespace, and
// from TypeScript.
func TestInteropAPI(t *testing.T) {
	reference.Need(t)
	for file, pkg := range map[string]string{"/usr/sbin/nginx": "nginx-light", "/usr/bin/curl": "curl", "/usr/bin/npm": "npm", "/usr/bin/ip": "iproute2"} {
		reference.Install(t, file, pkg)
	}
	p := scripts("testdata/api")
	setUp := p.Setup
	p.Setup = func(env *testscript.Env) error {
		env.Vars = append(env.Vars, npmEnvironment()...)
		return setUp(env)
	}
	testscript.Run(t, p)
}

// npmEnvironment returns the variables that configure npm's registry and cache.
func npmEnvironment() []string {
	return slices.DeleteFunc(os.Environ(), func(pair string) bool {
		name, _, _ := strings.Cut(strings.ToUpper(pair), "=")
		return name != "HOME" && name != "NODE_EXTRA_CA_CERTS" && !strings.HasPrefix(name, "NPM_") && !strings.HasSuffix(name, "_PROXY")
	})
}
