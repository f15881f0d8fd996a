package filter

import (
	"os"
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
)

// TestSQLWantsWhatRocketMQWants holds the expressions of testdata/cases.txt to what the filter
// of RocketMQ 5.3.3 made of them, recorded by testdata/Cases.java.
func TestSQLWantsWhatRocketMQWants(t *testing.T) {
	b, err := os.ReadFile("testdata/cases.txt")
	if err != nil {
		t.Fatal(err)
	}
	var messages [][]byte
	expressions := 0
	for line := range strings.Lines(string(b)) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if fields[0] == "message" {
			var props []byte
			for _, kv := range fields[1:] {
				k, v, _ := strings.Cut(kv, "=")
				props = wire.AppendProp(props, k, v)
			}
			messages = append(messages, props)
			continue
		}
		expressions++
		expression, want := fields[0], fields[1]
		f, err := New(expression, SQL92)
		if refused := strings.HasPrefix(want, "refused"); refused || err != nil {
			if refused != (err != nil) {
				t.Errorf("%s: %v; RocketMQ: %s", expression, err, want)
			}
			continue
		}
		got := make([]byte, len(messages))
		for i, m := range messages {
			got[i] = '0'
			if f.Matches(m) {
				got[i] = '1'
			}
		}
		if string(got) != want {
			t.Errorf("%s: wants %s; RocketMQ: %s", expression, got, want)
		}
	}
	if expressions < 1000 || len(messages) < 20 {
		t.Errorf("%d expressions, %d messages", expressions, len(messages))
	}
}

func TestTagsAreTakenByTheirHash(t *testing.T) {
	tagged := func(tag string) []byte { return wire.AppendProp(nil, wire.PropTags, tag) }
	for _, one := range []struct {
		expression string
		props      []byte
		want       bool
	}{
		{"*", nil, true},
		{"", tagged("a"), true},
		{"a || b", tagged("b"), true},
		{"a||b", tagged("c"), false},
		{"a", nil, false},
		{"Aa", tagged("BB"), true}, // one hash: the client looks again
	} {
		f, err := New(one.expression, Tag)
		if err != nil || f.Matches(one.props) != one.want {
			t.Errorf("%q of %q: not %v, %v", one.expression, one.props, one.want, err)
		}
	}
}

func TestWhatIsNoExpressionSaysWhy(t *testing.T) {
	for _, one := range []struct{ expression, kind, want string }{
		{"||", Tag, `expression "||" contains no tags`},
		{"a", "CLASS", `unknown expression type "CLASS" (use TAG or SQL92)`},
		{"", SQL92, "encountered end of expression at line 1, column 1, was expecting a property"},
		{"a >\n  AND", SQL92, `encountered "AND" at line 2, column 3, was expecting a property`},
		{"a = 'x", SQL92, "unterminated string starting at line 1, column 5"},
		{"a != 3", SQL92, "unexpected character '!' at line 1, column 3"},
		{"a > 'x'", SQL92, "Value ''x'' cannot be compared."},
		{"a BETWEEN 3 AND 2", SQL92, "left value(3) must less than or equal to right value(2)"},
		{strings.Repeat("(", 10000), SQL92, "nested more than 500 levels deep"},
		{strings.Repeat("a", 40000), SQL92, "too long: 40000 bytes, limit is 32767"},
	} {
		_, err := New(one.expression, one.kind)
		if err == nil || !strings.Contains(err.Error(), one.want) {
			t.Errorf("%.40q: %v, not %q", one.expression, err, one.want)
		}
	}
}

func FuzzSQL(f *testing.F) {
	f.Add("a > 5 AND b BETWEEN 1 AND 9 OR c IN ('x', 'it''s') AND d IS NOT NULL", []byte("a\x016\x02b\x013"))
	f.Add("NOT (a STARTSWITH 'z') /* b */ = TRUE -- c\n", []byte("a\x01z\x02"))
	f.Add("a = 1e3 OR a = .5E-3 or a <> - -5L", []byte("a\x01 1d"))
	f.Fuzz(func(t *testing.T, expression string, props []byte) {
		one, err := New(expression, SQL92)
		if err != nil {
			return
		}
		wanted := one.Matches(props)
		if one.Matches(props) != wanted {
			t.Error("once wanted and once not")
		}
		if wanted && !strings.ContainsAny(expression, "-/)") { // nothing else ends or hides the bracket
			if both, err := New("("+expression+") AND TRUE", SQL92); err == nil && !both.Matches(props) {
				t.Error("not wanted in brackets")
			}
		}
	})
}

func BenchmarkSQL(b *testing.B) {
	f, err := New("a > 5 AND b BETWEEN 1 AND 9 OR c IN ('x', 'y')", SQL92)
	if err != nil {
		b.Fatal(err)
	}
	props := []byte("UNIQ_KEY\x017F0000010A2C18B4AAC2\x02a\x016\x02WAIT\x01true\x02b\x0112\x02c\x01y\x02")
	b.ReportAllocs()
	for b.Loop() {
		if !f.Matches(props) {
			b.Fatal("not wanted")
		}
	}
}
