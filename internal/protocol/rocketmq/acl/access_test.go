package acl

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

const shopperKeys = "accessKey=shopper secretKey=" + password + " "

// expectAccess checks what ACL 1.0 reports about a user.
func (n *node) expectAccess(want access) {
	n.t.Helper()
	var body struct{ PlainAccessConfigs []json.RawMessage }
	text := n.admin(wire.GetAccess, "", "")
	err := json.Unmarshal([]byte(text), &body)
	if err != nil || len(body.PlainAccessConfigs) != len(n.Gate.Snapshot().Accounts()) || !strings.Contains(text, string(wire.Encode(want))) {
		n.t.Errorf("got %s, want all users, including %s", text, wire.Encode(want))
	}
}

func TestNamedPermissionOverridesTheDefault(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	permissions := []string{"PUB|SUB", "PUB", "DENY", "SUB"}
	for _, kind := range []auth.Type{auth.Queue, auth.Group} {
		for _, others := range permissions {
			for _, named := range permissions {
				reported := strings.TrimSuffix(others, "DENY") // no rule is stored for it
				fields := fmt.Sprintf("defaultTopicPerm=%s topicPerms=a=%s", others, named)
				want := access{Key: "shopper", AllTopics: reported, Topics: []string{"a=" + named}}
				if kind == auth.Group { // the last permissions for topics remain
					fields = fmt.Sprintf("defaultGroupPerm=%s groupPerms=a=%s", others, named)
					want = access{Key: "shopper", AllTopics: "SUB", Topics: []string{"a=SUB"}, AllGroups: reported, Groups: want.Topics}
				}
				n.admin(wire.UpdateAccess, shopperKeys+fields, "")
				n.expectAccess(want)
				for name, permission := range map[string]string{"a": named, "b": others} {
					for op, word := range map[auth.Op]string{auth.Write: "PUB", auth.Read: "SUB"} {
						if d := n.server.Denial(auth.Principal{User: "shopper"}, kind, name, op); (d == nil) != strings.Contains(permission, word) {
							t.Errorf("%s: %s for %s: got %v", fields, word, name, d)
						}
					}
				}
			}
		}
	}
}

func TestAccessUpdateKeepsTheRulesThatItCannotExpress(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	kept := []string{"allow shopper read topic prefix*", "allow shopper read topic host from ::1", "allow shopper delete topic other",
		"allow shopper write transactional-id x", "allow shopper read any *", "allow ops read topic e"}
	n.AddRules(kept...)
	n.AddRules("allow shopper all topic e", "allow shopper write topic d", "allow shopper read topic c", "deny shopper all topic b",
		"allow shopper read topic a", "allow shopper read group old")
	n.expectAccess(access{Key: "shopper", Groups: []string{"old=SUB"}, Topics: []string{"a=SUB", "b=DENY", "c=SUB", "d=PUB", "e=PUB|SUB"}})

	n.admin(wire.UpdateAccess, shopperKeys+"topicPerms=a=PUB,b=DENY,c=SUB groupPerms=g=SUB|PUB defaultTopicPerm= admin=", "")
	n.ExpectRules("update", append(kept, "allow shopper write topic a", "deny shopper all topic b", "deny shopper write topic b", "deny shopper read topic b",
		"allow shopper read topic c", "allow shopper read group g", "allow shopper write group g")...)
}

func TestAccessUpdateChangesOnlyWhatItSpecifies(t *testing.T) {
	n := newNode(t)
	rules := func(text string) (all []string) {
		for rule := range strings.SplitSeq(text, ", ") {
			if effect, rest, ok := strings.Cut(rule, " "); ok {
				all = append(all, effect+" shopper "+rest)
			}
		}
		return all
	}
	for _, row := range []struct{ kept, removed, fields, added, others, named string }{
		{kept: "deny all topic *", others: "DENY"},
		{kept: "allow all topic a, deny write topic a", named: "a=SUB"},
		{kept: "allow all topic *, deny read topic a", others: "PUB|SUB", named: "a=PUB"},
		{kept: "allow read topic a, deny read topic *", others: "DENY", named: "a=DENY"},
		{kept: "allow write topic a, allow read topic *", others: "SUB", named: "a=PUB|SUB"},
		{kept: "deny write topic a", fields: "groupPerms=g=SUB defaultGroupPerm=DENY", added: "allow read group g", named: "a=DENY"},
		{kept: "deny write topic *", fields: "topicPerms=a=SUB", added: "allow read topic a", others: "DENY", named: "a=SUB"},
		{kept: "allow all topic *", fields: "topicPerms=a=SUB", added: "allow read topic a, deny write topic a", others: "PUB|SUB", named: "a=SUB"},
		{kept: "deny write topic *", removed: "deny read topic *", fields: "defaultTopicPerm=SUB", added: "allow read topic *", others: "SUB"},
		{kept: "deny all topic *", fields: "defaultTopicPerm=SUB", added: "allow read topic *", others: "DENY"},
		{kept: "deny write topic a", removed: "deny read topic a, deny read topic b", fields: "topicPerms=a=SUB", added: "allow read topic a", named: "a=SUB"},
		{kept: "allow read topic a=b", fields: "defaultTopicPerm=PUB", added: "allow write topic *, deny write topic a=b", others: "PUB", named: "a=b=SUB"},
		{kept: "deny write topic a", removed: "allow all topic *", fields: "defaultTopicPerm=DENY", named: "a=DENY"},
		{kept: "allow write topic a", removed: "allow read topic *", fields: "defaultTopicPerm=DENY", named: "a=PUB"},
		{fields: "topicPerms=*=PUB", added: "allow write topic '*'", named: "*=PUB"},
	} {
		n.resetUsers()
		n.AddRules(append(rules(row.kept), rules(row.removed)...)...)
		want := access{Key: "shopper", AllTopics: row.others, Topics: strings.Fields(row.named)}
		if strings.Contains(row.fields, "groupPerms") {
			want.Groups = []string{"g=SUB"}
		}
		for _, fields := range []string{row.fields, "admin=false"} {
			n.admin(wire.UpdateAccess, shopperKeys+fields, "")
			n.ExpectRules(row, append(rules(row.kept), rules(row.added)...)...)
			n.expectAccess(want)
		}
	}
}

func TestAccessRequestsChangeUsers(t *testing.T) {
	n := newNode(t)
	for _, row := range []struct {
		sender             string
		code               int
		name, fields, want string
		puts               int
	}{
		{"ops", wire.UpdateAccess, "seventh", "secretKey=7-bytes", "7-bytes", 1},
		{"root", wire.UpdateAccess, "shopper", "secretKey=7-bytes admin=true", "7-bytes administrator", 1},
		{"root", wire.UpdateAccess, "shopper", "secretKey=first-password admin=true", password + " administrator", 1},
		{"root", wire.UpdateAccess, "manager", "secretKey=first-password admin=false", password + " monitoring", 1},
		{"root", wire.UpdateAccess, "manager", "secretKey=first-password admin=", password + " monitoring administrator", 0},
		{"ops", wire.DeleteAccess, "shopper", "", "", 1},
		{"ops", wire.DeleteAccess, "unknown", "", "", 0},
	} {
		n.resetUsers()
		n.addSpecialUsers()
		n.connect("10.0.0.1").expect(testRequest{user: row.sender, code: row.code, fields: "accessKey=" + row.name + " " + row.fields}, wire.Success, "")
		if n.expectUser(row, row.name, row.want); len(n.Puts) != row.puts {
			t.Errorf("%+v: got %d changes", row, len(n.Puts))
		}
	}
	n.expectAccess(access{Key: "manager", Admin: true})
}

func TestInvalidOrForbiddenAccessRequestIsRefused(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	n.addSpecialUsers()
	const onlySuper, unparsed = "The super user can only be update by super user", "Parse resource permission error"
	for _, row := range []struct {
		code   int
		fields string
		reply  int
		remark string
	}{
		{wire.UpdateAccess, "accessKey=6bytes secretKey=7-bytes", wire.AccessNotUpdated, "length should longer than 6"},
		{wire.UpdateAccess, "accessKey=shopper secretKey=6bytes", wire.AccessNotUpdated, "length should longer than 6"},
		{wire.UpdateAccess, shopperKeys + "whiteRemoteAddress=*", wire.AccessNotUpdated, "use --anonymous-from"},
		{wire.UpdateAccess, shopperKeys + "topicPerms=a", wire.AccessNotUpdated, unparsed},
		{wire.UpdateAccess, shopperKeys + "topicPerms==PUB", wire.AccessNotUpdated, unparsed},
		{wire.UpdateAccess, shopperKeys + "topicPerms=a=READ", wire.AccessNotUpdated, unparsed},
		{wire.UpdateAccess, shopperKeys + "groupPerms=a=SUB|DENY", wire.AccessNotUpdated, unparsed},
		{wire.UpdateAccess, shopperKeys + "topicPerms=" + strings.Repeat("t", 5000) + "=PUB", wire.NoPermission, "pattern is too long"},
		{wire.UpdateAccess, shopperKeys + "admin=true", wire.NoPermission, onlySuper},
		{wire.UpdateAccess, "accessKey=manager secretKey=7-bytes admin=false", wire.NoPermission, onlySuper},
		{wire.DeleteAccess, "accessKey=manager", wire.NoPermission, onlySuper},
		{wire.UpdateWhiteAddrs, "globalWhiteAddrs=*", wire.AddrsNotUpdated, "Use --anonymous-from"},
	} {
		n.refuses(testRequest{user: "ops", code: row.code, fields: row.fields}, row.reply, row.remark)
	}
}

func TestAccessVersionDependsOnlyOnUsersAndRules(t *testing.T) {
	n := newNode(t)
	version := func() string {
		r := n.connect("10.0.0.1").expect(testRequest{user: "root", code: wire.AccessVersion}, wire.Success, "")
		got := fmt.Sprint(r.Str("clusterName"), " ", r.Str("brokerName"), " ", r.Str("brokerAddr"), " ", r.Str("allAclFileVersion"))
		if want := `main broker-a 127.0.0.1:1000 {"users and rules":` + r.Str("version") + "}"; got != want || !json.Valid(r.Get("version")) {
			t.Errorf("got %s, want %s", got, want)
		}
		return r.Str("version")
	}
	n.resetUsers()
	original := version()
	for name, change := range map[string]func(){"user": func() { n.AddUser("new") }, "rule": func() { n.AddRules("allow ops read topic t") }} {
		if change(); version() == original {
			t.Errorf("a new %s has not changed the version", name)
		}
		if n.resetUsers(); version() != original {
			t.Errorf("the version differs after the %s was removed", name)
		}
	}
}
