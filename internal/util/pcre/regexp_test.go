package pcre

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func mustCompile(t testing.TB, pattern string) *Regexp {
	t.Helper()
	re, err := Compile(pattern)
	if err != nil {
		t.Fatal(err)
	}
	return re
}

// examples have the same results on RabbitMQ; see TestPatternsAgreeWithRabbitMQ.
var examples = []struct{ pattern, matching, other string }{
	{`^(?!amq\.).*`, "amqp", "amq.gen-1"},
	{`^(?!(amq\.)|(.*_fanout_)|(reply_)).*`, "compute", "compute_fanout_1"},
	{`^jobs\.(?!.*_error$)`, "jobs.pdf_errors", "jobs.pdf_error"},
	{`^((?!tmp).)*$`, "a.tm.p", "a.tmp.b"},
	{`(?<!\.dlq|_error)$`, "a.dlq.b", "a.dlq"},
	{`(?<=a(?=b))(?P<rest>.)`, "aab", "aac"},
	{`(?i)^(?!amq)(?-i)A`, "Ab", "AMQ"},
	{`^(?=a$)`, "a\n", "a\n\n"},
	{`(?m)(?<!\A)^`, "a\nb", "a\n"},
	{`(?m)^(?=a$)`, "a\nb", "ab"},
	{`(?=(?s:.).)`, "\na", "a\n"},
	{`^(?=..$)`, "é", "éé"},
	{`^(?=\w+$)`, "ê", "é"},
	{`^a\t\Z`, "a\t\n", "at"},
}

func TestExamplesMatch(t *testing.T) {
	for _, e := range examples {
		re := mustCompile(t, e.pattern)
		for name, want := range map[string]bool{e.matching: true, e.other: false} {
			if re.MatchString(name) != want || re.Match([]byte(name)) != want {
				t.Errorf("%#q on %q: want %v", e.pattern, name, want)
			}
		}
	}
}

func TestRE2PatternsKeepTheirMeaning(t *testing.T) {
	if !mustCompile(t, `^\pL.$`).MatchString("éé") || mustCompile(t, `a$`).Match([]byte("a\n")) {
		t.Error("an RE2 pattern was matched with the rules of PCRE")
	}
	large := strings.Repeat("a{0,1000}", 6)
	if _, err := CompileStored(large); err != nil {
		t.Errorf("a large stored pattern was rejected: %v", err)
	}
}

func TestRejectedPatternsHaveAReason(t *testing.T) {
	for reason, patterns := range map[string][]string{
		"backreferences":       {`(a)\1`, `(?<n>a)\k<n>`, `(?P<n>a)(?P=n)`},
		"atomic groups":        {`(?>a)`, `a++`},
		"unsupported Perl":     {`(?R)`, `(a)(?(1)b)`, `(?x)a`},
		"fixed length":         {`(?<=a+)`, `(?<!(a|bc))`, `(?<=(a){0})`},
		"escape sequence":      {`(?=a)\pL`, `(?=a)\`, `a\K`},
		"POSIX class":          {`(?=a)[:alpha:]`, `(?=a)[[:nothing:]]`},
		"class range":          {`(?=a)[b-a]`, `(?=a)[a-\d]`},
		"invalid repeat count": {`(?=a)a{,2}`, `(?=a)a{2,1}`},
		"missing argument":     {`*`, `(?=a)*`},
		"missing closing":      {`\pL(`, `(?!a`, `(?!a)[a-`},
		"unexpected )":         {`(?!a))`},
		"named capture":        {`(?=a)(?<n>a)(?P<n>b)`},
		"nests too deeply":     {strings.Repeat("(?=", 101) + strings.Repeat(")", 101)},
		"too large": {`(?=a)(((){9999}){9999}){9999}`, `(?=a{0,2000000000})`, "(?=a)" + strings.Repeat("(?i)", 3000),
			strings.Repeat("a{0,1000}", 6), "(?=a)" + strings.Repeat("(", 90) + strings.Repeat(")+", 90)},
	} {
		for _, pattern := range patterns {
			if _, err := Compile(pattern); err == nil || !strings.Contains(err.Error(), reason) {
				t.Errorf("%#.50q: got error %v, want %q", pattern, err, reason)
			}
		}
	}
}

func TestAutomataAgreeWithRE2(t *testing.T) {
	g := newCommonGenerator(1)
	for range 1500 {
		pattern := g.pattern(2)
		re2, extended := regexp.MustCompile(pattern), mustCompile(t, "(?="+pattern+")")
		for range 10 {
			name := g.name()
			if got, want := extended.MatchString(name), re2.MatchString(name); got != want {
				t.Fatalf("%#q on %q: got %v, want %v", pattern, name, got, want)
			}
		}
	}
}

// ends returns the positions at which a match of n from one of starts can end. It is the definition of a match.
func ends(n *node, text []byte, starts []int) (all []int) {
	switch n.kind {
	case sequenceNode:
		for _, child := range n.children {
			starts = ends(child, text, starts)
		}
		return starts
	case choiceNode:
		for _, child := range n.children {
			all = append(all, ends(child, text, starts)...)
		}
	case repeatNode:
		for count := 0; count <= n.max || n.max == unbounded && count <= n.min+len(text); count++ {
			if count >= n.min {
				all = append(all, starts...)
			}
			starts = ends(n.children[0], text, starts)
		}
	}
	for _, pos := range starts {
		switch {
		case n.kind == byteNode && pos < len(text) && n.bytes.has(text[pos]):
			all = append(all, pos+1)
		case n.kind == anchorNode && n.anchor.matches(text, pos),
			n.kind == lookaroundNode && !n.behind && n.negated != (len(ends(n.children[0], text, []int{pos})) > 0),
			n.kind == lookaroundNode && n.behind && n.negated != slices.Contains(ends(n.children[0], text, upTo(pos)), pos):
			all = append(all, pos)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func upTo(last int) (positions []int) {
	for pos := range last + 1 {
		positions = append(positions, pos)
	}
	return positions
}

func TestAutomataAgreeWithTheDefinitionInLinearTime(t *testing.T) {
	g, m, results := newExtendedGenerator(1), new(machine), map[bool]int{}
	for i := range 3000 {
		pattern := g.pattern(3)
		if i%4 == 0 {
			pattern = g.mistyped(pattern)
		}
		p, err := compileExtended(pattern)
		if err != nil {
			continue
		}
		tree, _ := parse(pattern)
		for range 8 {
			m.text = []byte(g.name())
			got, want := m.match(p), len(ends(tree, m.text, upTo(len(m.text)))) > 0
			if limit := len(p.states) * (len(m.text) + 1); got != want || m.steps > limit {
				t.Fatalf("%#q on %q: got %v in %d steps, want %v in at most %d", pattern, m.text, got, m.steps, want, limit)
			}
			results[got]++
		}
	}
	if min(results[true], results[false]) < 2000 {
		t.Errorf("too few generated cases: %v", results)
	}
}

func TestStepsAreBounded(t *testing.T) {
	const expensive = `^(?!(.*){1000}b)`
	for _, c := range []struct {
		pattern       string
		length, steps int
		want          bool
	}{
		{`^(?!amq\.).*`, 65535, 10, true},
		{`^(?!a)`, 65535, 10, false},
		{`^(?!(a+)+b)`, 255, 3000, true},
		{`^((?!.*b).)*$`, 65535, stepsMax, true},
		{expensive, 255, stepsMax, true},
		{expensive, 65535, stepsMax + statesMax, false}, // it would match
	} {
		m := &machine{text: []byte(strings.Repeat("a", c.length))}
		got := m.match(mustCompile(t, c.pattern).extended)
		if got != c.want || m.steps > c.steps {
			t.Errorf("%#q on %d bytes: got %v in %d steps, want %v in at most %d", c.pattern, c.length, got, m.steps, c.want, c.steps)
		}
	}
}

func BenchmarkMatch(b *testing.B) {
	key := []byte("orders.europe.created.12345")
	for _, c := range []struct {
		pattern string
		name    []byte
	}{{`.*`, key}, {`^orders\..*`, key}, {`^(?!amq\.).*`, key}, {`^orders\.(?!.*_error$)`, key},
		{`(?=a)(.*){2000}b`, []byte(strings.Repeat("a", 255))}} {
		b.Run(c.pattern, func(b *testing.B) {
			re := mustCompile(b, c.pattern)
			b.ReportAllocs()
			for b.Loop() {
				re.Match(c.name)
			}
		})
	}
}
