package acl

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

// policyBody returns the body of a request with one policy. An entry has the form "Topic:t Pub,Sub Allow [HOST...]".
func policyBody(entries ...string) string {
	p := policy{Type: "custom"}
	for _, text := range entries {
		words := strings.Fields(text)
		p.Entries = append(p.Entries, entry{Resource: words[0], Actions: strings.Split(words[1], ","), Decision: words[2], From: words[3:]})
	}
	return string(wire.Encode(aclInfo{Policies: []policy{p}}))
}

// formatEntries is the inverse of policyBody.
func formatEntries(i aclInfo) (texts []string) {
	for _, p := range i.Policies {
		for _, e := range p.Entries {
			texts = append(texts, strings.Join(append([]string{e.Resource, strings.Join(e.Actions, ","), e.Decision}, e.From...), " "))
		}
	}
	return texts
}

func (n *node) expectEntries(want ...string) {
	n.t.Helper()
	var i aclInfo
	body := n.admin(wire.GetACL, "subject=User:shopper", "")
	if len(want) == 0 && body == "" {
		return
	}
	if err := json.Unmarshal([]byte(body), &i); err != nil || i.Subject != "User:shopper" || len(want) == 0 || !slices.Equal(formatEntries(i), want) {
		n.t.Errorf("got %s with the entries %q, want %q", body, formatEntries(i), want)
	}
}

func TestEntryIsStoredAsRulesAndReadBack(t *testing.T) {
	n := newNode(t)
	for text, rules := range map[string][]string{
		"Topic:orders Pub,Sub Allow":        {"allow shopper write topic orders", "allow shopper read topic orders"},
		"Topic:* Create,Update,Delete Deny": {"deny shopper create topic *", "deny shopper alter topic *", "deny shopper delete topic *"},
		"Group:shop-* Get,List Allow":       {"allow shopper describe group shop-*", "allow shopper describe-configs group shop-*"},
		"Cluster:* All Allow":               {"allow shopper all cluster"},
		"* Sub Deny":                        {"deny shopper read any *"},
		"Topic:t All Allow 10.0.0.0/8 ::1":  {"allow shopper all topic t from 10.0.0.0/8", "allow shopper all topic t from ::1"},
		"Topic:t Pub,Sub Deny 10.0.0.1":     {"deny shopper write topic t from 10.0.0.1", "deny shopper read topic t from 10.0.0.1"},
	} {
		n.resetUsers()
		n.admin(wire.CreateACL, "subject=User:shopper", policyBody(text))
		n.ExpectRules(text, rules...)
		n.expectEntries(text)
	}
}

// otherRules are never changed by a request about a topic of shopper.
var otherRules = []string{"allow shopper read topic orders*", "allow shopper read group orders", "allow ops read topic orders",
	"allow * read topic orders", "deny shopper write transactional-id orders"}

func TestEntryReplacesTheRulesOfItsResource(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	n.AddRules(otherRules...)
	n.AddRules("allow shopper read topic orders", "deny shopper delete topic orders", "allow shopper alter cluster")
	body := policyBody("Topic:orders Create Allow", "topic:orders sub,PUB,Sub,unknown allow", "Cluster:main Get Allow")
	n.admin(wire.UpdateACL, "subject=User:ops", `{"subject":"user:shopper",`+body[1:])
	n.ExpectRules(body, append([]string{"allow shopper read topic orders", "allow shopper write topic orders", "allow shopper describe cluster"}, otherRules...)...)
	if len(n.Puts) != 1 || len(n.Puts[0]) != 5 {
		t.Errorf("got the changes %v, want three rules and two deletions in one batch", n.Puts)
	}
}

func TestPoliciesAreDeletedByResourceOrByUser(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	n.AddRules(otherRules...)
	n.AddRules("allow shopper read topic orders", "deny shopper write topic orders from ::1")
	n.refuses(testRequest{user: "root", code: wire.DeleteACL, fields: "subject=User:shopper resource=orders"}, wire.NoPermission, "The resource is null.")
	n.admin(wire.DeleteACL, "subject=User:shopper resource=topic:orders", "")
	n.ExpectRules("one resource", otherRules...)
	n.admin(wire.DeleteACL, "subject=User:shopper", "")
	n.ExpectRules("all resources", "allow ops read topic orders", "allow * read topic orders")
	n.expectEntries()
	n.refuses(testRequest{user: "root", code: wire.DeleteACL, fields: "subject=User:shopper"}, wire.NoPermission, "The acl is not exist.")
}

func TestInvalidPolicyChangesNothing(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	const valid = "Topic:t Pub Allow"
	for _, row := range [][2]string{
		{`{}`, "The body of acl is null"},
		{`{"subject":1,` + policyBody(valid)[1:], "The body of acl is null"},
		{`{"policies":[{}]}`, "The policy entries is empty."},
		{`{"policies":[{"policyType":"Default"}]}`, "Only policies of type Custom are supported."},
		{policyBody(valid, "Queue:t Pub Allow"), "The resource is null."},
		{policyBody(valid, "Topic: Pub Allow"), "The resource is null."},
		{policyBody(valid, "Topic:t Pub Maybe"), "The decision is null or illegal."},
		{policyBody(valid, "Topic:t Pub,Any Allow"), "The actions can not be Any."},
		{policyBody(valid, "Topic:t Write Allow"), "The actions is empty."},
		{policyBody(valid, "Topic:t Pub Allow localhost"), "The source ip is invalid."},
		{policyBody(valid, "Topic:"+strings.Repeat("t", 5000)+" Pub Allow"), "pattern is too long"},
	} {
		n.refuses(testRequest{user: "root", code: wire.CreateACL, fields: "subject=User:shopper", body: row[0]}, wire.NoPermission, row[1])
	}
	for subject, remark := range map[string]string{"Role:shopper": "The subject is null.", "User:": "The subject is null.",
		"User:unknown": "The subject of User:unknown is not exist."} {
		r := testRequest{user: "root", code: wire.CreateACL, fields: "subject=" + subject, body: policyBody(valid)}
		n.refuses(r, wire.NoPermission, remark)
		for _, r.code = range []int{wire.GetACL, wire.DeleteACL} {
			n.refuses(r, wire.NoPermission, "The subject is not exist.")
		}
	}
}

func TestRulesOfOtherToolsAreGroupedIntoEntries(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	n.AddRules(
		"allow shopper read topic a", "allow shopper all topic a", "deny shopper delete topic a",
		"allow shopper read topic b", "allow shopper read topic b from 10.0.0.3", "allow shopper read topic b from 10.0.0.2",
		"allow shopper read topic b from 192.168.0.0/16", "allow shopper read topic b from 10.0.0.1",
		"allow shopper write topic b from 10.0.0.4", "deny shopper read topic b from 10.0.0.5",
		"allow shopper read topic c from 10.0.0.6", "deny shopper read group z",
		// mqadmin cannot express these.
		"allow shopper write transactional-id a", "allow shopper alter-configs topic d", "allow shopper read any a*", "allow * read topic d")
	shared := auth.Rule{Effect: auth.Allow, Principals: []string{"shopper"}, Types: []auth.Type{auth.Queue}, Pattern: auth.ParsePattern("d")}
	twoUsers, everyone, twoHosts, twoTypes := shared, shared, shared, shared
	twoUsers.Principals, everyone.Everyone = []string{"shopper", "ops"}, true
	twoHosts.Hosts = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("::1/128")}
	twoTypes.Types = []auth.Type{auth.Queue, auth.Group}
	n.Store(authtest.Must(auth.PutRules(auth.ACLPrefix+"complex", []auth.Rule{twoUsers, everyone, twoHosts, twoTypes})))
	n.expectEntries("Group:z Sub Deny", "Topic:a All,Sub Allow", "Topic:a Delete Deny", "Topic:b Sub Allow",
		"Topic:b Sub Allow 192.168.0.0/16 10.0.0.1 10.0.0.2 10.0.0.3", "Topic:b Pub Allow 10.0.0.4", "Topic:b Sub Deny 10.0.0.5",
		"Topic:c Sub Allow 10.0.0.6")
}

func TestPoliciesAreListedBySubjectAndResource(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	n.AddRules("allow ops read topic orders", "allow shopper read topic orders", "allow shopper read group billing")
	for fields, want := range map[string]string{
		"":                        "User:ops Topic:orders Sub Allow; User:shopper Group:billing Sub Allow, Topic:orders Sub Allow",
		"subjectFilter=User:op":   "User:ops Topic:orders Sub Allow",
		"resourceFilter=Group:":   "User:shopper Group:billing Sub Allow",
		"resourceFilter=Cluster:": "",
	} {
		var list []aclInfo
		var got []string
		body := n.admin(wire.ListACLs, fields, "")
		err := json.Unmarshal([]byte(body), &list)
		for _, i := range list {
			got = append(got, i.Subject+" "+strings.Join(formatEntries(i), ", "))
		}
		if strings.Join(got, "; ") != want || (body == "") != (want == "") {
			t.Errorf("%q: got %s and %v, want %q", fields, body, err, want)
		}
	}
}
