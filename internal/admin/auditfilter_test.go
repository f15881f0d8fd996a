package admin

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/service/httpjson"
)

func TestAuditFilterThatCannotMatchGetsAWarning(t *testing.T) {
	for query, want := range map[string]string{
		"operation=User,+acl&operation=queue.delete&since=1&until=2": "",
		"operation=login,console.login&outcome=success":              "",
		"operation=users":                        `did you mean "user"?`,
		"operation=acl,exchnage":                 `did you mean "exchange"?`,
		"operation=user.create":                  "user.set",
		"operation=password":                     "password=",
		"operation=download":                     "definitions.export",
		"operation=everything":                   "topic-permission",
		"operation=login&outcome=success":        "console.login",
		"operation=console.login&outcome=denied": "the operation login",
		"since=5&until=5":                        "next day",
		"since=5&until=4":                        "is empty",
		"since=99999999999999":                   "future",
	} {
		var filter AuditFilter
		if err := httpjson.DecodeQuery(query, &filter); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(filter.Warnings(), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}

func TestUnreadableAuditStreamPointsToTheFiles(t *testing.T) {
	for _, alone := range []bool{false, true} {
		err := explainStreamError(&core.Error{Op: "find", Kind: core.NotLeader}, alone)
		if !strings.Contains(err.Error(), "no quorum") || !strings.Contains(err.Error(), "--audit-file") || explainStreamError(nil, alone) != nil {
			t.Errorf("alone %t: got %v", alone, err)
		}
	}
}

func TestMistypedNameGetsAWarning(t *testing.T) {
	for name, want := range map[string]string{"": "", "ann": "", "HTTP:Ann": "", "CN=ann lee,O=shop": "", "ldap:a:b": "",
		"htp:ann": `mean "http:ann"?`, "User:ann": `mean "ann"?`, "http:": "add a username", "ann ": `mean "ann"?`, "ldap: ann": `mean "ldap:ann"?`} {
		if got := NameWarning(name); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}
