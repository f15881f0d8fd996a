package ldap

import (
	"strings"
	"unicode"
	"unicode/utf8"

	goldap "github.com/go-ldap/ldap/v3"
	"golang.org/x/text/unicode/norm"

	"trine/internal/service/auth"
)

// checkName refuses the spellings that a directory would treat as another name, except for differences in case.
func checkName(name string) error {
	invisible := func(r rune) bool {
		return !unicode.IsPrint(r) || unicode.In(r, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
	}
	if name == "" || !utf8.ValidString(name) || strings.ContainsFunc(name, invisible) || !norm.NFKC.IsNormalString(name) ||
		strings.Join(strings.Fields(name), " ") != name {
		return auth.Refusal("the username contains invisible characters, extra spaces or Unicode compatibility characters")
	}
	return nil
}

func variables(username, domain, user string) *strings.Replacer {
	return strings.NewReplacer("${username}", username, "${ad_domain}", domain, "${ad_user}", user)
}

// fill replaces the variables of a pattern. If the pattern has the form of a DN, it escapes their values.
func fill(pattern, name string) (string, error) {
	domain, user, _ := strings.Cut(name, `\`)
	if strings.Contains(pattern, "${ad_") && (domain == "" || user == "" || strings.Contains(user, `\`)) {
		return "", auth.Refusal(`the username must have the form DOMAIN\user`)
	}
	if strings.Contains(pattern, "=") {
		name, domain, user = goldap.EscapeDN(name), goldap.EscapeDN(domain), goldap.EscapeDN(user)
	}
	return variables(name, domain, user).Replace(pattern), nil
}
