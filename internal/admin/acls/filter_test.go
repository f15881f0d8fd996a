package acls

import (
	"errors"
	"strings"
	"testing"

	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

// storedRules have one letter each, with which the tests refer to them.
var storedRules = map[rune]string{
	'r': "allow ann read topic orders",
	'w': "allow ann write topic orders",
	'p': "allow ann read topic ord*",
	'q': "allow ann delete topic pay*",
	's': "allow ann describe topic *",
	'z': "allow ann describe topic **",
	'g': "allow ann read group orders",
	'x': "allow ann write transactional-id orders",
	'c': "allow bob alter cluster",
	'd': "deny bob all topic orders from 10.0.0.0/8",
	'e': "allow * create topic logs",
	'a': "allow bob delete any *",
}

// rulesLabeled returns the rules with the given letters, and the others.
func rulesLabeled(labels string) (selected, others []string) {
	for label, rule := range storedRules {
		if strings.ContainsRune(labels, label) {
			selected = append(selected, rule)
		} else {
			others = append(others, rule)
		}
	}
	return selected, others
}

func TestSelectorListsAndDeletesTheMatchingRules(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	_, all := rulesLabeled("")
	for _, row := range []struct{ query, exact, inherited string }{
		{"user=bob", "cda", "cdae"},
		{"user=User:bob user=*", "cdae", "cdae"},
		{"user=unknown", "", "e"},
		{"user=bob effect=deny", "d", "d"},
		{"user=bob effect=allow", "ca", "cae"},
		{"user=bob host=10.1.2.3/8", "d", "d"},
		{"user=bob host=*", "ca", "cae"},
		{"resource_type=group resource_type=any", "ga", "ga"},
		{"topic=orders", "rwd", "rwdpsa"},
		{"topic=ord", "", "psa"},
		{"topic=ord*", "p", "psa"},
		{"topic=ord* literal=true", "", "psa"},
		{"topic=*", "s", "sa"},
		{"group=orders cluster=true", "gc", "gca"},
		{"transactional_id=orders", "x", "xa"},
		{"user=ann operation=READ", "rpg", "rpg"},
		{"user=bob operation=delete operation=alter", "ca", "cad"},
		{"user=bob operation=all", "d", "d"},

		// The shortcuts select what they would create.
		{"user=ann producer=true", "wx", "wx"},
		{"user=ann consumer=true", "rpg", "rpg"},
		{"user=ann producer=true operation=delete", "wxq", "wxq"},
		{"user=ann producer=true group=orders", "g", "g"},
		{"user=ann consumer=true transactional_id=orders", "x", "x"},
		{"user=ann operation=describe group=orders transactional_id=orders", "", ""},
	} {
		c.Reset()
		c.AddRules(all...)
		for inherited, labels := range map[bool]string{false: row.exact, true: row.inherited} {
			listed, err := List(c.Gate.Snapshot(), selector(t, row.query), inherited)
			if err != nil {
				t.Fatalf("%s: %v", row.query, err)
			}
			want, _ := rulesLabeled(labels)
			c.ExpectACLs([]any{row.query, inherited}, listed.Items, want...)
		}
		deleted, err := remove(t, c, row.query)
		if err != nil || len(c.Puts) != min(len(row.exact), 1) {
			t.Fatalf("%s: got %v after %d changes", row.query, err, len(c.Puts))
		}
		want, remaining := rulesLabeled(row.exact)
		c.ExpectACLs(row.query, deleted.Items, want...)
		c.ExpectRules(row.query, remaining...)
	}
}

func TestRuleIsDeletedByItsID(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	c.AddRules(storedRules['r'], storedRules['w'])
	listed, err := List(c.Gate.Snapshot(), &Selector{}, false)
	if err != nil {
		t.Fatal(err)
	}
	c.NextPutErrs = []error{errors.ErrUnsupported}
	for _, want := range []error{errors.ErrUnsupported, nil} {
		if _, err := remove(t, c, "id="+listed.Items[0].ID); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	c.ExpectRules("after the deletion", storedRules['w'])
}

func TestInvalidOrBroadSelectorDeletesNothing(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	c.AddRules(storedRules['r'])
	for query, want := range map[string]string{
		"":                                   "specify the user or the resource",
		"effect=allow operation=read host=*": "specify the user or the resource",
		"user=ann queue=orders":              "the parameter queue does not apply",
		"user=ann topic=":                    "topic must not be empty",
		"user=ann resource_type=queue":       `unknown resource type "queue"`,
		"user=ann host=localhost":            `invalid host "localhost"`,
		"user=ann operation=consume":         `unknown operation "consume"`,
	} {
		_, err := remove(t, c, query)
		expectInvalid(t, query, err, want)
	}
	c.ExpectRules("invalid selectors", storedRules['r'])

	subjects := []string{"", "user=ann", "topic=t", "resource_type=topic", "id=1"}
	for _, first := range subjects[1:] {
		for _, second := range subjects {
			if err := selector(t, first+" "+second).RequireSubject(); err != nil {
				t.Errorf("%s %s: %v", first, second, err)
			}
		}
	}
}
