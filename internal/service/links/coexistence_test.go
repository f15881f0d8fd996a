package links

import (
	"path"
	"slices"
	"strings"
	"testing"
)

func TestCoexistenceRules(t *testing.T) {
	topics := func(patterns ...string) Link { return Link{Kind: Kafka, Selection: Selection{Topics: patterns}} }
	queues := func(vhost string, patterns ...string) Link {
		return Link{Kind: RabbitMQ, Selection: Selection{VHost: vhost, Queues: patterns}}
	}
	for name, c := range map[string]struct {
		existing, added Link
		want            string
	}{
		"two standbys":            {Link{Kind: Standby}, Link{Kind: Standby}, "only link"},
		"standby after migration": {topics("a"), Link{Kind: Standby}, `delete link "old" first`},
		"migration after standby": {Link{Kind: Standby}, topics("a"), "only link"},
		"different kinds":         {topics(), queues(""), ""},
		"everything and a topic":  {topics(), topics("a"), "overlaps"},
		"different prefixes":      {topics("orders-*"), topics("billing-*", "audit"), ""},
		"prefix and suffix":       {topics("orders-*"), topics("*-eu"), "overlaps"},
		"protocol prefix":         {topics("kafka/orders"), topics("ord?rs"), "overlaps"},
		"protocol pattern":        {topics("*/orders"), topics("orders"), "overlaps"},
		"character class":         {topics("t[0-9]"), topics("t5"), "overlaps"},
		"escaped wildcard":        {queues("/", `a\*`), queues("/", "ab"), ""},
		"different virtual hosts": {queues("shop"), queues("billing"), ""},
		"same virtual host":       {queues("shop"), queues("shop", "jobs"), "overlaps"},
		"any virtual host":        {queues("", "jobs"), queues("shop", "j*"), "overlaps"},
	} {
		c.existing.Name, c.added.Name = "old", "new"
		err := checkCoexistence(c.added, []Link{c.existing})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func words(alphabet string, lengthMax int) []string {
	all := []string{""}
	for i := 0; len(all[i]) < lengthMax; i++ {
		for _, r := range alphabet {
			all = append(all, all[i]+string(r))
		}
	}
	return all
}

func TestIntersectAgreesWithExhaustiveSearch(t *testing.T) {
	patterns, names := words("ab*?", 3), words("ab", 6)
	for _, a := range patterns {
		matches := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !matchesAny([]string{a}, name) })
		for _, b := range patterns {
			want := slices.ContainsFunc(matches, func(name string) bool { ok, _ := path.Match(b, name); return ok })
			if got := intersect(parsePattern(a), parsePattern(b)); got != want {
				t.Fatalf("intersect(%q, %q) = %v", a, b, got)
			}
		}
	}
}
