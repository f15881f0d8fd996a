package catalog

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"trine/internal/core"
	"trine/internal/core/planner"
)

// The files in testdata/scenarios are tables of rules. A block begins with its set-up, and each line that starts with
// "|" is a case that continues from there:
//
//	nodes ---; define mirror3 123
//	| kill 1 => led by 2, epoch 2: 1 2* 3*
//	| move 9 => not found...
//
// Semicolons separate the steps. The text after "=>" is the expected output of a step, in which "..." matches anything.
// A step without it must succeed. "123" is a list of nodes, and "@a,b" names streams other than the default, "s".
// scenariosteps_test.go defines the steps. The invariants of the catalog are checked after each of them.
// Requested replicas are admitted at once; admission_test.go tests those that have to wait.

func TestElectionScenarios(t *testing.T)   { runScenarios(t, "elections.txt") }
func TestMembershipScenarios(t *testing.T) { runScenarios(t, "membership.txt") }
func TestMoveScenarios(t *testing.T)       { runScenarios(t, "moves.txt") }
func TestPolicyScenarios(t *testing.T)     { runScenarios(t, "policies.txt") }
func TestPlacementScenarios(t *testing.T)  { runScenarios(t, "placement.txt") }
func TestDrainScenarios(t *testing.T)      { runScenarios(t, "drains.txt") }
func TestBalanceScenarios(t *testing.T)    { runScenarios(t, "balance.txt") }
func TestRepairScenarios(t *testing.T)     { runScenarios(t, "repairs.txt") }
func TestRecoveryScenarios(t *testing.T)   { runScenarios(t, "recovery.txt") }

func runScenarios(t *testing.T, file string) {
	text, err := os.ReadFile(path.Join("testdata/scenarios", file))
	if err != nil {
		t.Fatal(err)
	}
	var setUp []string
	checked := 0 // how many steps of the set-up an earlier case has checked
	for i, line := range strings.Split(string(text), "\n") {
		switch {
		case line == "":
			setUp, checked = nil, 0
		case line[0] == '|':
			t.Run(fmt.Sprint("line", i+1), func(t *testing.T) {
				s := &scenario{t: t}
				for n, step := range slices.Concat(setUp, strings.Split(line[1:], ";")) {
					s.run(step, n >= checked)
				}
			})
			checked = len(setUp)
		case line[0] != '#':
			setUp = append(setUp, strings.Split(line, ";")...)
		}
	}
}

type scenario struct {
	*repairCluster
	t       *testing.T
	world   *world  // what Changes has reported
	changes Changes // of the last command
	result  Result  // of the last command
	failed  bool    // the catalog has refused the current step
	checked bool    // the current step checks the invariants
}

// step has the arguments of one step.
type step struct {
	args
	numbers []int64
	names   []string
	policy  *core.Policy
}

func (a step) list() (ids []core.NodeID) {
	if len(a.numbers) > 0 {
		for _, digit := range fmt.Sprint(a.numbers[0]) {
			ids = append(ids, core.NodeID(digit-'0'))
		}
	}
	return ids
}

// or returns the value of an option, or a default.
func (a step) or(key string, otherwise int64) int64 {
	if a.has(key) {
		return a.num(key)
	}
	return otherwise
}

func parseStep(t *testing.T, words []string) step {
	a := step{args: args{t: t}, names: []string{"s"}}
	for _, word := range words {
		key, value, _ := strings.Cut(word, "=")
		if n, err := strconv.ParseInt(word, 10, 64); err == nil {
			a.numbers = append(a.numbers, n)
		} else if word[0] == '@' {
			a.names = strings.Split(word[1:], ",")
		} else {
			a.args.args = append(a.args.args, datadriven.CmdArg{Key: key, Vals: []string{value}})
		}
	}
	for _, word := range words { // such as mirror3
		mode := strings.TrimRight(word, "0123456789")
		copies := cmp.Or(word[len(mode):], "1")
		p := args{t, append(slices.Clone(a.args.args), datadriven.CmdArg{Key: "mode", Vals: []string{mode}},
			datadriven.CmdArg{Key: "copies", Vals: []string{copies}})}.policy()
		if p.Copies > 0 {
			p.MinZones = int(a.num("zones"))
			a.policy = &p
		}
	}
	return a
}

func (s *scenario) run(text string, checked bool) {
	text, want, expects := strings.Cut(text, "=>")
	words := strings.Fields(text)
	a := parseStep(s.t, words[1:])
	s.failed, s.checked = false, checked
	got, isQuery := "", false
	if s.repairCluster != nil {
		var before []byte
		if checked {
			before = s.c.Encode()
		}
		if got, isQuery = s.query(words[0], a); isQuery && checked && !bytes.Equal(before, s.c.Encode()) {
			s.t.Fatalf("%s has changed the catalog", text)
		}
	}
	if !isQuery {
		got = s.perform(words[0], a)
	}
	if want = strings.TrimSpace(want); expects && !matches(got, want) || !expects && s.failed {
		s.t.Fatalf("%s\n got: %s\nwant: %s", text, got, want)
	}
}

func matches(got, pattern string) bool {
	first, rest, wildcard := strings.Cut(pattern, "...")
	tail, found := strings.CutPrefix(got, first)
	for i := 0; found && wildcard && i <= len(tail); i++ {
		if matches(tail[i:], rest) {
			return true
		}
	}
	return got == pattern
}

// do applies a command. It returns the error, or else the state of a stream with the losses that were reported.
func (s *scenario) do(name string, command []byte) string {
	var before *Catalog
	if s.checked {
		before = again(s.t, s.c)
	}
	res, err := DecodeResult(s.c.Apply(s.c.Applied()+1, command))
	if err != nil {
		s.t.Fatal(err)
	}
	if res.Kind == core.OK {
		admitAtOnce(s.c)
	}
	s.result, s.changes = res, s.world.look()
	if s.checked {
		if res.Kind == core.OK {
			before.Apply(s.c.Applied(), command)
			admitAtOnce(before)
		}
		before.applied = s.c.applied
		sameState(s.t, s.c, before)
		s.checkInvariants()
	}
	if res.Kind != core.OK {
		s.failed = true
		return strings.TrimPrefix(core.Fail("", res.Kind, "%s", res.Detail).Error(), ": ")
	}
	if k := kind(command[1]); len(res.IDs) > 0 && (k == kindInSync || k == kindYield || k == kindArrange) {
		s.failed = true
		return "refused"
	}
	out := s.state(name)
	for _, l := range s.changes.Losses {
		out += fmt.Sprintf(", loss on disk %x", uint64(l.Disk))
	}
	return out
}

func (s *scenario) checkInvariants() {
	s.world.told(s.t)
	for r := range s.c.owned {
		if n := s.c.nodes[r.node]; n.Incarnation != r.incarnation || !n.alive && !s.c.suspended(n) {
			s.t.Fatalf("the ended process %+v is still recorded as an owner", r)
		}
	}
	for _, st := range s.c.streams {
		if st.Leader != 0 || s.c.has(ruleElectAfterRemoval) {
			check(s.t, s.c, st)
		}
		for i := 1; i < len(st.Truncations); i++ {
			if st.Truncations[i].Epoch <= st.Truncations[i-1].Epoch {
				s.t.Fatalf("the epochs of the truncations %v do not increase", st.Truncations)
			}
		}
	}
	sameState(s.t, s.c, again(s.t, s.c))
}

// stream returns the metadata's own stream for the name "voters", and an empty one for an unknown name.
func (s *scenario) stream(name string) *core.Stream {
	if name == "voters" {
		return s.c.Stream(core.CatalogStream)
	}
	return cmp.Or(s.c.ByName(name), &core.Stream{ID: 7})
}

func (s *scenario) state(name string) string {
	_, text, _ := strings.Cut(s.c.DescribeStream(s.stream(name).ID), ": ")
	return strings.Replace(text, ", replicas", ":", 1)
}

func (s *scenario) namesOf(ids []core.StreamID) (names []string) {
	for _, id := range ids {
		if st := s.c.Stream(id); st != nil {
			names = append(names, cmp.Or(st.Name, "voters"))
		}
	}
	return names
}

func joined(parts []string) string { return cmp.Or(strings.Join(parts, ", "), "none") }

func digits(ids []core.NodeID) string { return strings.ReplaceAll(list(ids), ", ", "") }

// query answers the steps that change nothing.
func (s *scenario) query(verb string, a step) (answer string, known bool) {
	c, st, node := s.c, s.stream(a.names[0]), core.NodeID(0)
	if len(a.numbers) > 0 {
		node = a.list()[0]
	}
	switch verb {
	case "show":
		return s.state(a.names[0]), true
	case "describe":
		return strings.ReplaceAll(c.Describe(), "\n", " / "), true
	case "get": // a field of the stream, or of a node
		v := reflect.ValueOf(*st)
		if node != 0 {
			v = reflect.ValueOf(c.Nodes()[slices.Index(c.nodeIDs, node)])
		}
		for _, field := range strings.Split(a.args.args[0].Key, ".") {
			v = v.FieldByName(field)
		}
		return fmt.Sprint(v), true
	case "layout":
		var parts []string
		for _, st := range c.List("") {
			parts = append(parts, digits(core.NodesOf(st.Members)))
		}
		return strings.Join(parts, " "), true
	case "changes":
		names := s.namesOf(s.changes.Streams)
		if s.changes.Nodes {
			names = append(names, "nodes")
		}
		return joined(names), true
	case "keys":
		var keys []string
		for _, d := range c.Documents("") {
			keys = append(keys, d.Key)
		}
		return joined(keys), true
	case "result":
		return joined(s.namesOf(s.result.IDs)), true
	case "asked":
		return joined(s.namesOf(c.Asked(c.nodes[node].Disk))), true
	case "stranded":
		return joined(s.namesOf(c.Stranded())), true
	case "standing":
		return digits(core.NodesOf(c.Standing(st.ID))), true
	case "heir":
		return fmt.Sprint(c.Heir(st.ID)), true
	case "home":
		return fmt.Sprint(c.Home(st.ID), c.Lead(st.ID)), true
	case "first":
		return fmt.Sprint(digits(core.NodesOf(c.First(st.ID))), " led by ", c.FirstLeader(st).Node), true
	case "saw":
		return fmt.Sprint(c.Saw(s.peer(node, a), st)), true
	case "pinned":
		return fmt.Sprint(c.streams[st.ID].hasExplicitPlacement()), true
	case "review": // whether the planner has to check the balance, and for which nodes only
		return fmt.Sprint(c.uneven, c.returned), true
	case "needsusage":
		return fmt.Sprint(planner.NeedsUsage(c.View(), s.with)), true
	case "leaving":
		l := planner.Leaving(c.View(), node, s.with)
		return fmt.Sprintf("%d replicas, %d led, %d moving, %d stuck %v, votes %v", l.Copies, l.Leads, l.Moving, l.Held, l.Stuck, l.Votes), true
	case "repair":
		r := c.Repair(node)
		return fmt.Sprintf("%s in %d, started %v, %d left %v", r.State, max(r.BeginsAt-s.with.Now, 0), r.Started, r.Replicas, r.Obstacles), true
	case "preview":
		err := c.StrandsByMove(a.names[0], a.list(), s.with.Living)
		if a.policy != nil {
			err = c.Strands(append(s.alterations(a), core.Change{Stream: "other"}, core.Change{Key: "k"}), s.with.Living)
		}
		return fmt.Sprint(err), true
	}
	return "", false
}

func (s *scenario) describePlan(plan core.Arrangement) string {
	var parts []string
	for _, m := range plan.Moves {
		text := s.c.Stream(m.Stream).Name + ">" + digits(m.To)
		if m.Repair {
			text += " (repair)"
		}
		if m.Cancel != "" {
			text += " (" + m.Cancel + ")"
		}
		parts = append(parts, text)
	}
	if plan.Voters != nil {
		parts = append(parts, "voters>"+digits(plan.Voters))
	}
	for _, r := range plan.Repairs {
		parts = append(parts, fmt.Sprint("record ", r.Node))
	}
	if plan.Rebalancing != nil {
		parts = append(parts, fmt.Sprint("blocked ", *plan.Rebalancing))
	}
	if plan.Even {
		parts = append(parts, "even")
	}
	return joined(parts)
}
