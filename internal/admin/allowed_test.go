package admin

import (
	"encoding/json"
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

func TestAllowedListsOnlyWhatTheRulesGrant(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	at := begun(t, b)
	users(t, b, map[string]string{"eye": "monitoring", "clerk": "management", "app": ""})
	permit, err := auth.Permit("clerk", "eu", auth.Permission{Write: "^orders", Read: ".*"})
	if err != nil {
		t.Fatal(err)
	}
	changes := []core.Change{permit}
	for i, r := range []auth.Rule{
		{Effect: auth.Allow, Pattern: auth.Pattern{Kind: auth.Prefix, Text: "team-"}, Ops: []auth.Op{auth.Create, auth.Delete}},
		{Effect: auth.Deny, Pattern: auth.Pattern{Kind: auth.Any}, Ops: []auth.Op{auth.Delete}},
	} {
		r.Principals, r.Types = []string{"clerk"}, []auth.Type{auth.Queue}
		c, err := auth.PutRules(fmt.Sprint("rule-", i), []auth.Rule{r})
		if err != nil {
			t.Fatal(err)
		}
		changes = append(changes, c)
	}
	b.Cluster().Put(changes, func(core.Revision, error) {})
	b.Idle()
	const all = "[create alter delete describe read write describeConfigs alterConfigs]"
	for _, c := range []struct{ user, query, operations, cluster string }{
		{"guest", "type=queue&name=clicks", all, all},
		{"eye", "type=queue", "[describe describeConfigs]", "[describe describeConfigs]"},
		{"eye", "type=queue&vhost=eu", "[]", "[describe describeConfigs]"},
		{"clerk", "type=queue", "[create describe]", "[]"},
		{"clerk", "type=queue&name=team-a", "[create describe]", "[]"},
		{"clerk", "type=queue&name=clicks", "[]", "[]"},
		{"clerk", "type=group", "[]", "[]"},
		{"clerk", "type=queue&vhost=eu", "[describe read write]", "[]"},
		{"clerk", "type=exchange&vhost=eu&name=amq.default", "[describe read]", "[]"},
	} {
		code, text := askAs(t, c.user, at, "GET", "/api/trine/v1/allowed?"+c.query, "")
		var got Allowed
		if err := json.Unmarshal([]byte(text), &got); err != nil || code != 200 {
			t.Fatalf("%s as %s: %d %s", c.query, c.user, code, text)
		}
		if fmt.Sprint(got.Operations) != c.operations || fmt.Sprint(got.Cluster) != c.cluster {
			t.Errorf("%s as %s: got %v, want %s and %s", c.query, c.user, got, c.operations, c.cluster)
		}
	}
	for user, want := range map[string]int{"": 401, "app": 403, "eye": 400} {
		if code, text := askAs(t, user, at, "GET", "/api/trine/v1/allowed?type=user", ""); code != want {
			t.Errorf("as %q: got %d %s, want %d", user, code, text, want)
		}
	}
}
