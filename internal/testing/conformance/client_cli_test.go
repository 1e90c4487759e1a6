package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/task"
)

// cliRefusals lists how the CLI reports each refusal: its exit codes, and a pattern for its message.
var cliRefusals = []struct {
	answer  answer
	codes   []int
	message *regexp.Regexp
}{
	{pending, []int{124}, regexp.MustCompile(``)},
	{"succeeded", []int{0}, regexp.MustCompile(`succeeded`)},
	{"key_used", []int{64}, regexp.MustCompile(`key .* belongs to`)},
	{"invalid", []int{1, 64, 125}, regexp.MustCompile(`does not accept array elements|journal sets its wake time`)},
	{"finished", []int{1}, regexp.MustCompile(`already finished|ended already`)},
	{"started", []int{1}, regexp.MustCompile(`already started`)},
	{"not_finished", []int{1}, regexp.MustCompile(`has not (finished|ended)`)},
	{"not_running", []int{1}, regexp.MustCompile(`no matching process is running`)},
	{"signal_refused", []int{1}, regexp.MustCompile(`disconnected`)},
	{"would_skip", []int{1, 125}, regexp.MustCompile(`its dependency .* had to succeed`)},
}

// cliClient returns a client that runs bin/mw.
func cliClient(hasToken bool) client {
	name := "cli"
	if hasToken {
		name = "cli-token"
	}
	return client{name: name, hasToken: hasToken, offers: func(situation) bool { return true }, perform: runCLI}
}

func runCLI(ctx context.Context, c *cell) reply {
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, c.binary, cliArguments(c)...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	cmd.Env = []string{"HOME=" + c.dir, "GOMAXPROCS=1", "MW_CONNECT_TIMEOUT=1m", "MW_SESSION_TIMEOUT=40s"}
	if c.hasToken {
		cmd.Env = append(cmd.Env, "MW_URL="+c.url, "MW_TOKEN="+c.token)
	} else {
		cmd.Env = append(cmd.Env, "MW_SERVERS="+c.servers.Servers[0], "MW_ACCESS=none", "MW_USER="+owner)
	}
	err := cmd.Run()
	code, words := cmd.ProcessState.ExitCode(), strings.Fields(stdout.String())
	r := reply{answer: "unclear", text: fmt.Sprintf("%v, stdout %.200q, stderr %q", err, &stdout, &stderr)}
	switch {
	case len(words) == 0:
		for _, refusal := range cliRefusals {
			if slices.Contains(refusal.codes, code) && refusal.message.MatchString(stderr.String()) {
				r.answer = refusal.answer
				break
			}
		}
		if r.answer == "would_skip" && c.kind == workflow { // The CLI prints the same message for both codes.
			r.answer = "not_retryable"
		}
	case c.op == opWait && len(words) >= 2 && (code == 0) == (words[1] == "done"):
		r.answer = answer(words[1])
	case c.op == opDescribe && code == 0:
		var status struct{ State string }
		err := json.Unmarshal([]byte(stdout.String()), &status)
		return stateReply(status.State, err)
	case code == 0 && len(words) == 1:
		r.answer, r.id = success, task.ID(words[0])
	}
	return r
}

func cliArguments(c *cell) []string {
	switch c.op {
	case opRepeat:
		return submitArguments(c.spec)
	case opReuse, opJoin:
		return submitArguments(c.otherSpec())
	case opTree:
		return []string{"cancel", "--tree", c.target()}
	case opEdit:
		return []string{"edit", "--priority", strconv.Itoa(newPriority), c.target()}
	case opStart:
		return []string{"edit", "--in", "0", c.target()}
	case opSignal:
		return []string{"signal", c.target(), "USR1"}
	case opWait:
		return []string{"wait", "--timeout", c.limit().String(), c.target()}
	case opRemove:
		return []string{"rm", c.target()}
	case opDescribe:
		return []string{"status", "--output", "jsonl", c.target()}
	}
	return []string{string(c.op), c.target()}
}

func submitArguments(spec task.Spec) []string {
	args := []string{"submit", "--detach", "--handler", spec.Handler, "--name", spec.Handler, "--queue", spec.Queue}
	if spec.Unique {
		args = append(args, "--unique", spec.Key, "--join")
	} else {
		args = append(args, "--key", spec.Key)
	}
	if spec.Held {
		args = append(args, "--hold")
	}
	if spec.Delay != 0 {
		args = append(args, "--in", day.String())
	}
	if spec.LostAfter != 0 {
		args = append(args, "--lost-after", day.String())
	}
	for _, a := range spec.After {
		args = append(args, "--after", string(a.Task))
	}
	return append(args, string(spec.Payload))
}
