package slurm

import (
	"cmp"
	"errors"
	"slices"
	"strings"
)

// The options of sacctmgr and sshare, for [ParseOptions].
const (
	SacctmgrOptions = `associations|s immediate|i noheader|n parsable|p parsable2|P quiet|Q readonly|r`
	SshareOptions   = `all|a clusters|M= format|o= noheader|n parsable|p parsable2|P user|users|u= Users|U`
)

// Associations is a parsed query for a user's accounts. mw accepts every account without checking it,
// so the query serves only tools that test an account before they use it.
type Associations struct {
	User string

	options Options
	columns []sacctField
}

// NewSacctmgr interprets "sacctmgr list user NAME format=…", or the same for associations or accounts.
func NewSacctmgr(o Options, me string) (Associations, error) {
	a, format := Associations{User: me, options: o}, "user,account"
	if len(o.Args) < 2 || !isKeyword(o.Args[0], "list", "show") || !isKeyword(o.Args[1], "users", "associations", "accounts") {
		return a, errors.New(`mw has no accounting database, and supports only "list user", "list association" and "list account": use "mw owner" and "mw token" to manage users`)
	}
	for _, arg := range o.Args[2:] {
		switch key, value, isPair := strings.Cut(arg, "="); {
		case isKeyword(key, "format"):
			format = value
		case isPair && isKeyword(key, "users", "names"):
			a.User = value
		case !isPair && !isKeyword(key, "where", "withassoc"):
			a.User = key
		}
	}
	return a.withFormat(splitList(format))
}

// NewSshare interprets the options of sshare.
func NewSshare(o Options, me string) (Associations, error) {
	return Associations{User: cmp.Or(o.Value("user"), me), options: o}.withFormat(splitList(cmp.Or(o.Value("format"), "account,user")))
}

func (a Associations) withFormat(names []string) (_ Associations, err error) {
	a.columns, err = selectFields(names, []sacctField{{header: "Account", width: 10}, {header: "User", width: 10}, {header: "Cluster", width: 10}, {header: "Partition", width: 10}, {header: "QOS", width: 20}})
	return a, err
}

// Format returns one row for each of the user's accounts.
func (a Associations) Format(accounts []string) string {
	var b strings.Builder
	out := newAccountingTable(&b, a.options, a.columns)
	for _, account := range slices.Compact(slices.Sorted(slices.Values(accounts))) {
		if account != "" {
			out.row(func(f sacctField) string {
				return map[string]string{"Account": account, "User": a.User, "Cluster": ClusterName}[f.header]
			})
		}
	}
	return b.String()
}

// isKeyword reports whether a word abbreviates one of the keywords to at least three letters, in any case.
func isKeyword(word string, keywords ...string) bool {
	return Keyword(word, keywords...) != ""
}

// Keyword returns the first keyword that the word abbreviates to at least three letters, in any case.
// It returns "" if there is none.
func Keyword(word string, keywords ...string) string {
	for _, keyword := range keywords {
		if len(word) >= 3 && strings.HasPrefix(keyword, strings.ToLower(word)) {
			return keyword
		}
	}
	return ""
}
