package task

import (
	"slices"
	"testing"
)

func TestOnlyLinesThatNeedAnotherShellRequireIt(t *testing.T) {
	function := map[string]string{"BASH_FUNC_f%%": "() { :; }"}
	for _, tt := range []struct {
		spec Spec
		want bool
	}{
		{Spec{Shell: "job > log 2>&1", PathPrefix: "/opt/bin", Env: function}, false},
		{Spec{Shell: "job &> log", Interpreter: "sh"}, false},
		{Spec{Shell: "job &> log"}, true},
		{Spec{Shell: "job", Interpreter: "zsh"}, true},
		{Spec{Shell: "job", OnFailure: &Spec{Shell: "source env; alert"}}, true},
		{Spec{Argv: []string{"f", "x"}, Env: function}, true},
	} {
		if got := slices.Contains(tt.spec.WithRequires().Requires, wordShell); got != tt.want {
			t.Errorf("%s requires a shell: %t, want %t", tt.spec.Encode(), got, tt.want)
		}
	}
}

func TestDigestIgnoresTheCallersShell(t *testing.T) {
	plain := Spec{Key: "k", Shell: "job $OUT &> log", Env: map[string]string{"OUT": "a"}}
	ambient := plain.WithRequires()
	ambient.PathPrefix, ambient.Env = "/opt/bin", map[string]string{"OUT": "a", "BASH_FUNC_module%%": "() { :; }"}
	if DigestSpec(plain.Encode()) != DigestSpec(ambient.Encode()) {
		t.Error("PATH, an exported function or the capability changes the digest")
	}
	if ambient.Env["OUT"] = "b"; DigestSpec(plain.Encode()) == DigestSpec(ambient.Encode()) {
		t.Error("a variable does not change the digest")
	}
}

func TestOnlyIntricatePlaceholdersRequireACapability(t *testing.T) {
	for line, want := range map[string]bool{
		`gzip {} "${HOME}/{/.}" '{}' # all`: false, "cat <<E\n${MW_INDEX}\nE": false, `awk '{print}' "$(ls {})"`: false,
		"# don't\necho {}": true, "cat <<E\n{}\nE": true, "echo $(({#} + 1))": true, `echo $'{}\n'`: true,
	} {
		released := Spec{Shell: line, Interpreter: "sh", Array: &Array{Count: 1}, Requires: []string{WordArray}}
		spec := released.WithRequires()
		if got := len(spec.Requires) > 1; got != want {
			t.Errorf("%q requires %v", line, spec.Requires)
		}
		if spec.DirID = "any"; DigestSpec(spec.Encode()) != DigestSpec(released.Encode()) {
			t.Errorf("%q: the digest changed", line)
		}
	}
}
