package clients

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

// tools are the command line tools that come with a real server, as a program runs them: each
// line of a script is a command, which it repeats behind a "$ " before what that has printed.
type tools struct {
	script string // a file, as those that follow
	said   string // what the program printed of real servers
	other  string // what it prints otherwise of Trine on purpose, with the reasons: see but
	plain  []replacement
}

// replacement takes out what differs from run to run.
type replacement struct {
	what *regexp.Regexp
	by   string
}

// spaces is the last replacement of all tools.
var spaces = replacement{regexp.MustCompile(`\s+`), ` `}

// check runs the program, which must say of Trine what it said of the real servers: the same lines
// for each command, whatever their order.
func (x *tools) check(t *testing.T, command ...string) {
	script, err := os.ReadFile(x.script)
	if err != nil {
		t.Fatal(err)
	}
	out := program(t, string(script), command...)
	commands, said := x.output(out)
	if asked := strings.Count(string(script), "\n"); len(commands) != asked {
		t.Fatalf("%d of %d commands ended:\n%s", len(commands), asked, tail(out))
	}
	want, other := x.read(t, x.said), x.read(t, x.other)
	for i, c := range commands {
		if len(want[c]) == 0 {
			t.Errorf("%s: the real server was not asked", c)
			continue
		}
		lines := want[c][0]
		want[c] = want[c][1:]
		for _, changes := range other[c] {
			lines = but(t, lines, changes)
		}
		if !slices.Equal(said[i], lines) && !missesTieredHistory(c) {
			t.Errorf("%s\nsays:\n\t%s\nand not:\n\t%s", c, strings.Join(said[i], "\n\t"),
				strings.Join(lines, "\n\t"))
		}
	}
}

// missesTieredHistory reports whether a command of mqadmin, or a step of RocketClient.java, has no reliable result
// because all topics are tiered. Queries by key search only the disks.
func missesTieredHistory(command string) bool {
	name, _, _ := strings.Cut(command, " ")
	return nodes.AllTiered() && slices.Contains([]string{"queryMsgByKey", "queryMsgByUniqueKey", "queryMsgTraceById", "query", "trace"}, name)
}

// read gives what each command says in a file, each time that it is run.
func (x *tools) read(t *testing.T, path string) map[string][][]string {
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	commands, said := x.output(string(b))
	runs := map[string][][]string{}
	for i, c := range commands {
		runs[c] = append(runs[c], said[i])
	}
	return runs
}

// but changes lines: "- TEXT" takes one away, "- *" all of them, and "+ TEXT" adds one.
func but(t *testing.T, lines, changes []string) []string {
	var all []string
	lines = slices.Clone(lines)
	for _, change := range changes {
		line := change[min(len(change), 2):]
		switch at := slices.Index(lines, line); {
		case strings.HasPrefix(change, "+ "):
			all = append(all, line)
		case change == "- *":
			lines = nil
		case strings.HasPrefix(change, "- ") && at >= 0:
			lines = slices.Delete(lines, at, at+1)
		default:
			t.Errorf("no line to be changed: %s", change)
		}
	}
	all = append(all, lines...)
	slices.Sort(all)
	return all
}

// output gives the commands in what a program printed, and the lines that each has said, in
// order. A line that begins with "# " is for readers.
func (x *tools) output(out string) (commands []string, said [][]string) {
	for line := range strings.SplitSeq(out, "\n") {
		if c, ok := strings.CutPrefix(line, "$ "); ok {
			commands, said = append(commands, c), append(said, nil)
			continue
		}
		if strings.HasPrefix(line, "# ") {
			continue
		}
		for _, p := range append(x.plain, spaces) {
			line = p.what.ReplaceAllString(line, p.by)
		}
		if line = strings.TrimSpace(line); line != "" && len(said) > 0 {
			said[len(said)-1] = append(said[len(said)-1], line)
		}
	}
	for _, lines := range said {
		slices.Sort(lines)
	}
	return commands, said
}
