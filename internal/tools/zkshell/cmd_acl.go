package zkshell

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/mwqueue/mw/zkserver/wire"
)

func getACL(ctx context.Context, inv *invocation) error {
	path := inv.args[1]
	var acl []wire.ACL
	var s wire.Stat
	err := inv.request(ctx, path, func(ctx context.Context) (err error) {
		acl, s, err = inv.c.GetACL(ctx, path)
		return err
	})
	if err != nil {
		return err
	}
	for _, a := range acl {
		io.WriteString(inv.out, formatACL(a))
	}
	inv.printStatIfRequested(s)
	return nil
}

func setACL(ctx context.Context, inv *invocation) error {
	path := inv.args[1]
	acl := parseACL(inv.args[2], inv.err)
	v, err := inv.intOption("v", anyVersion)
	if err != nil {
		return err
	}
	one := func(path string) (s wire.Stat, err error) {
		if err := checkPath(path); err != nil {
			return s, err
		}
		if len(acl) == 0 {
			return s, &keeperError{code: wire.InvalidACL, path: noPath}
		}
		err = inv.request(ctx, path, func(ctx context.Context) (err error) {
			s, err = inv.c.SetACL(ctx, path, acl, v)
			return err
		})
		return s, err
	}
	if inv.has("R") {
		return inv.walk(ctx, path, false, func(path string) error {
			_, err := one(path)
			if r, ok := err.(*keeperError); ok {
				io.WriteString(inv.out, r.exceptionText()) // no trailing newline, to match zkCli
				return ctx.Err()
			}
			return err
		})
	}
	s, err := one(path)
	if err == nil {
		inv.printStatIfRequested(s)
	}
	return err
}

// addAuth sends credentials and waits for the server's reply. Rejected credentials end the session.
func addAuth(ctx context.Context, inv *invocation) error {
	var auth []byte
	if len(inv.args) > 2 {
		auth = []byte(inv.args[2])
	}
	ctx, cancel := context.WithTimeout(ctx, inv.timeout)
	defer cancel()
	return toKeeperError(inv.c.AddAuth(ctx, inv.args[1], auth), noPath)
}

func whoAmI(ctx context.Context, inv *invocation) error {
	ctx, cancel := context.WithTimeout(ctx, inv.timeout)
	defer cancel()
	ids, err := inv.c.WhoAmI(ctx)
	if err != nil {
		return toKeeperError(err, noPath)
	}
	fmt.Fprintln(inv.out, "Auth scheme: User")
	for _, id := range ids {
		fmt.Fprintf(inv.out, "%s: %s\n", id.Scheme, id.ID)
	}
	return nil
}

// permLetters maps letters to permissions, in the order in which zkCli prints them.
var permLetters = []struct {
	letter byte
	perm   int32
}{{'c', wire.PermCreate}, {'d', wire.PermDelete}, {'r', wire.PermRead}, {'w', wire.PermWrite}, {'a', wire.PermAdmin}}

// parseACL parses comma-separated scheme:id:perms entries. It skips invalid entries and prints a
// warning for each to the given writer.
func parseACL(text string, warn io.Writer) []wire.ACL {
	var acl []wire.ACL
	for _, each := range strings.Split(strings.TrimRight(text, ","), ",") {
		first, last := strings.IndexByte(each, ':'), strings.LastIndexByte(each, ':')
		if first == last {
			fmt.Fprintf(warn, "%s does not have the form scheme:id:perm\n", each)
			continue
		}
		acl = append(acl, wire.ACL{Scheme: each[:first], ID: each[first+1 : last], Perms: parsePerms(each[last+1:], warn)})
	}
	return acl
}

func parsePerms(text string, warn io.Writer) (perms int32) {
next:
	for letter := range strings.SplitSeq(text, "") {
		for _, p := range permLetters {
			if letter == string(p.letter) {
				perms |= p.perm
				continue next
			}
		}
		fmt.Fprintf(warn, "Unknown perm type: %s\n", letter)
	}
	return perms
}

func formatPerms(perms int32) string {
	var b []byte
	for _, p := range permLetters {
		if perms&p.perm != 0 {
			b = append(b, p.letter)
		}
	}
	return string(b)
}

// formatACL formats an ACL entry as two lines, like zkCli.
func formatACL(a wire.ACL) string {
	return fmt.Sprintf("'%s,'%s\n: %s\n", a.Scheme, a.ID, formatPerms(a.Perms))
}
