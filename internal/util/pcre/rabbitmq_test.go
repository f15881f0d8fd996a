//go:build full

package pcre

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var seed = flag.Uint64("seed", 1, "seed of the patterns that are compared with RabbitMQ")

// erlangScript calls the module re without options, as RabbitMQ does for policies and permissions. An input line has a
// pattern and names in hexadecimal. Its output line is "invalid", or has one character for each name.
const erlangScript = `
{ok, Input} = file:read_file("input"),
Run = fun(Name, Compiled) ->
	case re:run(Name, Compiled, [{capture, none}, report_errors]) of match -> $1; nomatch -> $0; _ -> $? end
end,
Evaluate = fun(Line) ->
	[Pattern | Names] = [binary:decode_hex(Field) || Field <- binary:split(Line, <<",">>, [global])],
	case re:compile(Pattern) of {ok, Compiled} -> [Run(Name, Compiled) || Name <- Names]; _ -> "invalid" end
end,
io:put_chars([[Evaluate(Line), $\n] || Line <- binary:split(Input, <<"\n">>, [global, trim])]),
halt().`

type comparison struct {
	pattern string
	names   []string
}

// runErlang uses the Erlang runtime that `bench/peers/rabbitmq/rabbitmq install 4.2` installs.
func runErlang(t *testing.T, cases []comparison) []string {
	var input []byte
	for _, c := range cases {
		input = fmt.Appendf(input, "%x", c.pattern)
		for _, name := range c.names {
			input = fmt.Appendf(input, ",%x", name)
		}
		input = append(input, '\n')
	}
	prefix := cmp.Or(os.Getenv("RABBITMQ_CONDA_PREFIX"), "/tmp/trine-peers/rabbitmq/conda-4.2")
	cmd := exec.Command(filepath.Join(prefix, "lib/erlang/bin/erl"), "+sbwt", "none", "-noshell", "-eval", erlangScript)
	cmd.Dir = t.TempDir()
	err := os.WriteFile(filepath.Join(cmd.Dir, "input"), input, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	output, err := cmd.CombinedOutput()
	results := strings.Fields(string(output))
	if err != nil || len(results) != len(cases) {
		t.Fatalf("got %d of %d results: %v: %.1000s", len(results), len(cases), err, output)
	}
	return results
}

// fixedComparisons has the examples, and tries every byte with each class and each case-insensitive byte.
func fixedComparisons() (cases []comparison) {
	for _, e := range examples {
		cases = append(cases, comparison{e.pattern, []string{e.matching, e.other}})
	}
	var names []string
	items := slices.Concat([]string{".", `\b`}, slices.Sorted(maps.Keys(escapeClasses)), slices.Sorted(maps.Keys(controlEscapes)))
	for _, class := range slices.Concat(slices.Sorted(maps.Keys(escapeClasses)), slices.Sorted(maps.Keys(posixClasses))) {
		items = append(items, "["+class+"]")
	}
	for b := range 256 {
		names = append(names, string([]byte{byte(b)}))
		items = append(items, fmt.Sprintf(`\x%02x`, b))
	}
	for _, item := range items {
		cases = append(cases, comparison{"^(?=" + item + ")", names}, comparison{"(?i)^(?=" + item + ")", names})
	}
	return cases
}

func generatedComparisons() (cases []comparison) {
	common, extended := newCommonGenerator(*seed), newExtendedGenerator(*seed)
	for i := range 30000 {
		g, pattern := extended, extended.pattern(1+i%3)
		if i%4 == 0 {
			pattern = g.mistyped(pattern)
		}
		if re, err := Compile(pattern); err == nil && re.re2 != nil { // the manual lists where RE2 differs
			g, pattern = common, common.pattern(2)
		}
		c := comparison{pattern: pattern}
		for range 20 {
			c.names = append(c.names, g.name())
		}
		cases = append(cases, c)
	}
	return cases
}

func TestPatternsAgreeWithRabbitMQ(t *testing.T) {
	cases, counts := append(fixedComparisons(), generatedComparisons()...), map[string]int{}
	for i, result := range runErlang(t, cases) {
		c := cases[i]
		re, err := Compile(c.pattern)
		switch {
		case err != nil && result == "invalid":
			counts["rejected by both"]++
		case err != nil:
			counts["rejected by Trine"]++
		case result == "invalid":
			t.Errorf("%q is rejected only by RabbitMQ", c.pattern)
		default:
			counts["accepted"]++
			if re.extended != nil {
				counts["extended"]++
			}
			for j, name := range c.names {
				if got := re.MatchString(name); result[j] != '?' && got != (result[j] == '1') {
					t.Errorf("%q on %q: got %v, unlike RabbitMQ", c.pattern, name, got)
				}
				counts["result "+result[j:j+1]]++
			}
		}
	}
	t.Log(counts)
	if counts["rejected by Trine"] > len(cases)/50 {
		t.Error("Trine rejects more than 2% of the patterns although they are valid")
	}
}
