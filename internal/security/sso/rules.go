package sso

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/mwqueue/mw/internal/security/auth"
)

// A Rule gives a token to the people in a group or an email domain. If it has both, a person must match both.
//
//mw:record Sign-in rule: One rule of single sign-on.
type Rule struct {
	Group  string     `json:"group,omitempty"`  // A value of the claim "groups".
	Domain string     `json:"domain,omitempty"` // The domain of a verified email address. Subdomains do not match.
	Role   auth.Role  `json:"role"`             // The token's role: viewer, user or admin.
	Owner  string     `json:"owner,omitempty"`  // The token's owner. By default, each person is a separate owner.
	Scope  auth.Scope `json:"scope,omitzero"`   // The token's scope.
}

// ParseRule parses a text such as `group="Shop team" role=viewer for=shop`. [Settings.Validate] checks the values.
func ParseRule(text string) (r Rule, _ error) {
	single := map[string]*string{"group": &r.Group, "domain": &r.Domain, "role": (*string)(&r.Role), "owner": &r.Owner}
	lists := map[string]*[]string{"queue": &r.Scope.Queues, "handler": &r.Scope.Handlers, "for": &r.Scope.Owners}
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		key, rest, _ := strings.Cut(text, "=")
		value, rest, isClosed := cutValue(rest)
		switch {
		case single[key] == nil && lists[key] == nil:
			return r, fmt.Errorf("unknown setting %.40q: want group=, domain=, role=, owner=, queue=, handler= or for=, "+
				"and double quotes around a value with spaces", key)
		case !isClosed || value == "":
			return r, fmt.Errorf("%s has no value, or no closing quote", key)
		case lists[key] != nil:
			*lists[key] = append(*lists[key], value)
		case *single[key] != "":
			return r, fmt.Errorf("%s appears twice; use one rule for each value", key)
		default:
			*single[key] = value
		}
		text = rest
	}
	return r, nil
}

// cutValue splits off a word, or a quoted text in which "" stands for a quote. A backslash is an ordinary character,
// because it occurs in the group names of Active Directory.
func cutValue(text string) (value, rest string, isClosed bool) {
	if !strings.HasPrefix(text, `"`) {
		value, rest, _ = strings.Cut(text, " ")
		return value, rest, true
	}
	var parts []string
	for rest = text; strings.HasPrefix(rest, `"`); {
		value, rest, isClosed = strings.Cut(rest[1:], `"`)
		parts = append(parts, value)
	}
	return strings.Join(parts, `"`), rest, isClosed
}

// String returns the rule in the form that [ParseRule] accepts.
func (r Rule) String() string {
	var words []string
	add := func(key string, values ...string) {
		for _, value := range values {
			if strings.Contains(value, `"`) || strings.ContainsFunc(value, unicode.IsSpace) {
				value = `"` + strings.ReplaceAll(value, `"`, `""`) + `"`
			}
			if value != "" {
				words = append(words, key+"="+value)
			}
		}
	}
	add("group", r.Group)
	add("domain", r.Domain)
	add("role", string(r.Role))
	add("owner", r.Owner)
	add("queue", r.Scope.Queues...)
	add("handler", r.Scope.Handlers...)
	add("for", r.Scope.Owners...)
	return strings.Join(words, " ")
}

func (r Rule) validate() error {
	switch {
	case r.Group == "" && r.Domain == "":
		return errors.New("it needs a group or a domain")
	case strings.ContainsFunc(r.Domain, func(c rune) bool { return !isDomainCharacter(c) }) || strings.HasPrefix(r.Domain, "."):
		return fmt.Errorf("%.70q is not a domain such as example.com", r.Domain)
	case !r.Role.Includes(auth.Viewer):
		return errors.New("it needs the role viewer, user or admin")
	}
	return auth.Token{Name: "person", Owner: r.Owner, Role: r.Role, Scope: r.Scope}.Validate()
}

func isDomainCharacter(c rune) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '.' || c == '-'
}

// An Identity is what a provider has stated about a person.
type Identity struct {
	Issuer, Subject string
	Email           string
	IsEmailVerified bool
	Nickname        string // only selects the readable part of a token's name
	Groups          []string
}

func (id Identity) person() auth.Person {
	p := auth.Person{Issuer: id.Issuer, Subject: id.Subject}
	if id.IsEmailVerified {
		p.Email = id.Email
	}
	return p
}

func (r Rule) matches(id Identity) bool {
	// Equal lengths keep a letter such as the Kelvin sign from matching its ASCII equivalent.
	email, suffix := id.person().Email, "@"+r.Domain
	isInDomain := len(email) > len(suffix) && strings.EqualFold(email[len(email)-len(suffix):], suffix)
	return (r.Group == "" || slices.Contains(id.Groups, r.Group)) && (r.Domain == "" || isInDomain)
}

// match returns the first rule that matches. Its error describes the person, and reveals no rule.
func (s Settings) match(id Identity) (Rule, error) {
	for _, r := range s.Rules {
		if r.matches(id) {
			return r, nil
		}
	}
	email, groups := "no email address", "no groups"
	if id.Email != "" && id.IsEmailVerified {
		email = "the email address " + id.Email
	} else if id.Email != "" {
		email = "the unverified email address " + id.Email
	}
	if len(id.Groups) > 0 {
		groups = "the groups " + strings.Join(id.Groups, ", ")
	}
	return Rule{}, fmt.Errorf("%w: no rule matches your account, for which the provider reports %.300s and %.1000s; ask an administrator for access",
		ErrRefused, email, groups)
}
