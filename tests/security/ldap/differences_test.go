//go:build full

package ldap

import (
	"maps"
	"slices"
)

// difference is a way in which Trine's backends differ from RabbitMQ's by design.
type difference struct {
	name           string
	applies        func(*attempt) bool // the attempt can show the difference
	page, sentence string              // in docs/security
	warning        string              // a part of the warning of trine config import
}

var differences = []difference{
	{"line break", func(a *attempt) bool { return a.hasAnswer("allow\n", "allow management\n") },
		"HTTP-AUTH.md", "Trine ignores a line break at the end of a response.", "ignores a line break"},
	{"allow as a prefix", func(a *attempt) bool { return a.hasAnswer("allowed") },
		"HTTP-AUTH.md", "Trine requires the word `allow`.", "requires the word allow"},
	{"redirect", func(a *attempt) bool { return a.hasAnswer("307") },
		"HTTP-AUTH.md", "Trine follows no redirects.", "follows no redirects"},
	{"escaped name", func(a *attempt) bool { return a.asksDirectory() && a.name == "dn-syntax" },
		"LDAP.md", "Trine escapes the username in DNs and filters.", "escapes usernames"},
	{"refused name", func(a *attempt) bool { return a.asksDirectory() && (a.name == "extra-space" || a.name == "long") },
		"LDAP.md", "Trine refuses a name with more than 256 bytes, invisible characters, extra spaces", "extra spaces or more than 256 bytes"},
	{"permissions without a bind", func(a *attempt) bool { return a.asksDirectory() && a.authorizesOnly("ldap") && !a.usesCertificate() },
		"LDAP.md", "If the directory only provides permissions, Trine does not send it the password.", "does not check the user's password"},
	{"entry of a certificate", func(a *attempt) bool {
		return a.asksDirectory() && a.usesCertificate() && (a.entry == "absent" || a.lookup == "before-bind")
	}, "LDAP.md", "Trine searches for the entry of a certificate's name.", "entry of a certificate's name"},
}

func (a *attempt) asksDirectory() bool { return a.uses("ldap") && a.down != "ldap" }

// hasAnswer reports whether the HTTP service has one of the answers for the attempt.
func (a *attempt) hasAnswer(answers ...string) bool {
	return a.uses("http") && a.down != "http" &&
		slices.ContainsFunc(slices.Collect(maps.Values(a.answers)), func(answer string) bool { return slices.Contains(answers, answer) })
}

// explain returns the differences that can affect an attempt.
func explain(a *attempt) []difference {
	return slices.DeleteFunc(slices.Clone(differences), func(d difference) bool { return !d.applies(a) })
}
