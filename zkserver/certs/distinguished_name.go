package certs

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// subjectKeywords maps OIDs to their RFC 2253 keywords. The names in x509 ACLs follow Java's
// X500Principal, which prints all other attributes as numeric OIDs.
var subjectKeywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.10": "O", "2.5.4.11": "OU",
	"2.5.4.9": "STREET", "0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

var errSubject = errors.New("certs: cannot decode the certificate's subject")

// Subject formats a DER-encoded certificate subject according to RFC 2253, with the most specific
// part first: "CN=ann,OU=ops,O=example". x509 ACLs identify clients by this name. It returns an
// error if der is malformed.
func Subject(der []byte) (string, error) {
	var raw []asn1.RawValue // sets of attributes
	if rest, err := asn1.Unmarshal(der, &raw); err != nil || len(rest) > 0 {
		return "", errSubject
	}
	var parts []string
	for _, set := range slices.Backward(raw) {
		var attributes []rawAttribute
		if rest, err := asn1.UnmarshalWithParams(set.FullBytes, &attributes, "set"); err != nil || len(rest) > 0 {
			return "", errSubject
		}
		var names []string
		for _, a := range attributes {
			names = append(names, a.String())
		}
		parts = append(parts, strings.Join(names, "+"))
	}
	return strings.Join(parts, ","), nil
}

// rawAttribute is like [pkix.AttributeTypeAndValue], but keeps the value encoded.
type rawAttribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

func (a rawAttribute) String() string {
	oid := a.Type.String()
	var value pkix.AttributeTypeAndValue
	whole, err := asn1.Marshal(a)
	if err == nil {
		_, err = asn1.Unmarshal(whole, &value)
	}
	text, isText := value.Value.(string)
	keyword, known := subjectKeywords[oid]
	if !known || err != nil || !isText {
		if known {
			oid = keyword
		}
		return fmt.Sprintf("%s=#%s", oid, hex.EncodeToString(a.Value.FullBytes))
	}
	return keyword + "=" + escapeName(text)
}

// escapeName escapes an attribute value as Java's X500Principal does. Unlike RFC 2253, it escapes
// all leading and trailing whitespace.
func escapeName(s string) string {
	const blanks = " \r"
	head := len(s) - len(strings.TrimLeft(s, blanks))
	tail := len(strings.TrimRight(s, blanks))
	var b strings.Builder
	for i, c := range s {
		switch {
		case c == 0:
			b.WriteString(`\00`)
			continue
		case strings.ContainsRune(`,=+<>#;"\`, c), i < head, i >= tail:
			b.WriteByte('\\')
		}
		b.WriteRune(c)
	}
	return b.String()
}

// The ID in an x509 ACL is a certificate subject in text form. It is valid if Java's
// javax.security.auth.x500.X500Principal accepts it. That syntax is the union of RFC 2253 and RFC
// 1779, with numeric OIDs for attributes that have no keyword.
//
//	name      = "" / part *(("," / ";") part)
//	part      = attribute *("+" attribute)
//	attribute = keyword "=" value
//	value     = text with \ before special characters / "quoted" / #hex of a DER value

// nameKeywords lists the attribute keywords that X500Principal accepts.
var nameKeywords = []string{
	"CN", "C", "L", "S", "ST", "O", "OU", "T", "IP", "STREET", "DC", "DNQUALIFIER", "DNQ", "SURNAME", "GIVENNAME", "INITIALS",
	"GENERATION", "EMAIL", "EMAILADDRESS", "UID", "SERIALNUMBER",
}

// ValidName reports whether id is a valid distinguished name for an x509 ACL.
func ValidName(id string) bool {
	if id == "" {
		return true
	}
	for _, part := range splitName(id, ",;") {
		for _, attribute := range splitName(part, "+") {
			if !validAttribute(attribute) {
				return false
			}
		}
	}
	return true
}

// splitName splits s at each character from the separators parameter that is neither quoted nor
// escaped.
func splitName(s, separators string) (parts []string) {
	quoted, begin := false, 0
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == '\\':
			i++
		case s[i] == '"':
			quoted = !quoted
		case !quoted && strings.IndexByte(separators, s[i]) >= 0:
			parts, begin = append(parts, s[begin:i]), i+1
		}
	}
	return append(parts, s[begin:])
}

func validAttribute(s string) bool {
	keyword, value, ok := strings.Cut(s, "=")
	if !ok || !validKeyword(strings.ToUpper(strings.TrimFunc(keyword, func(r rune) bool { return r <= ' ' }))) {
		return false
	}
	value = strings.TrimLeft(value, " \n")
	switch {
	case strings.HasPrefix(value, "#"):
		return validHex(strings.TrimRight(value[1:], " \n"))
	case strings.HasPrefix(value, `"`):
		return validQuoted(value[1:])
	}
	end, ok := indexUnescaped(value, ",=\n+<>#;\\\" ", ",+<>;\"")
	return ok && end == len(value)
}

// validKeyword reports whether k is an upper-case attribute keyword or a numeric OID.
func validKeyword(k string) bool {
	if slices.Contains(nameKeywords, k) {
		return true
	}
	numbers := strings.Split(strings.TrimPrefix(k, "OID."), ".")
	for _, n := range numbers {
		if strings.Trim(n, "0123456789") != "" || n == "" {
			return false
		}
	}
	if len(numbers) < 2 {
		return false
	}
	first, err := strconv.Atoi(numbers[0])
	second, err2 := strconv.Atoi(numbers[1])
	return err == nil && (first == 2 || first < 2 && err2 == nil && second < 40)
}

// indexUnescaped returns the index of the first unescaped character in s that is listed in the
// stops parameter, or len(s) if there is none. It returns false for an invalid escape: a backslash
// must be followed by two hexadecimal digits or by a character listed in the special parameter.
func indexUnescaped(s, special, stops string) (end int, ok bool) {
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] != '\\':
			if strings.IndexByte(stops, s[i]) >= 0 {
				return i, true
			}
		case i+2 < len(s) && isHex(s[i+1:i+3]):
			i += 2
		case i+1 < len(s) && strings.IndexByte(special, s[i+1]) >= 0:
			i++
		default:
			return i, false
		}
	}
	return len(s), true
}

func isHex(s string) bool {
	_, err := hex.DecodeString(s)
	return err == nil
}

// validQuoted reports whether s is a valid quoted value. The caller has already removed the opening
// quote.
func validQuoted(s string) bool {
	end, ok := indexUnescaped(s, ",=\n+<>#;\\\"", `"`)
	return ok && end < len(s) && strings.Trim(s[end+1:], " \n") == ""
}

// validHex reports whether s is exactly one hex-encoded DER value.
func validHex(s string) bool {
	b, err := hex.DecodeString(s)
	if err != nil || len(b) < 2 {
		return false
	}
	size, rest := int(b[1]), b[2:]
	if size >= 0x80 { // long form: the low bits give the number of length bytes
		n := size & 0x7f
		if n == 0 || n > 4 || n > len(rest) {
			return false
		}
		size = 0
		for _, c := range rest[:n] {
			size = size<<8 | int(c)
		}
		rest = rest[n:]
	}
	return size == len(rest)
}
