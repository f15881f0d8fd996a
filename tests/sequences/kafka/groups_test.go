//go:build full

package kafka

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/tests/support/sequence"
)

var groupCommands = handlers{
	"start":     (*session).start,
	"stop":      (*session).stop,
	"subscribe": (*session).subscribe,
	"poll":      (*session).poll,
	"remove":    (*session).remove,
	"settle":    func(*session, sequence.Command) {},
}

// generateGroups returns a script in which members of both protocols come and go. Either each command moves one member
// by one request, or it has settle=true, and all members continue until the group is stable.
func generateGroups(s *sequence.Source) []string {
	protocols := s.Pick("classic consumer classic,consumer classic,consumer")
	names, subscriptions := s.Pick("a a,b a,b,c a,b,c"), "t t t t,u u"
	// A classic rebalance in progress does not survive its coordinator.
	settled := s.Feature("settled") || s.Comparison == sequence.Faults && protocols != "consumer"
	// The uniform assignor has many valid results. With six partitions of one topic, their sizes are the same.
	uniform := settled && s.Feature("uniform")
	pick := func(list string) string { return s.Pick(strings.ReplaceAll(list, ",", " ")) }
	assignor, leave, partitions := "", "", s.Between(1, 4)
	if uniform {
		assignor, subscriptions, partitions = " assignor=uniform", "t", 6
	}
	if settled {
		leave = " leave=true"
	}
	start := func() string {
		return "start " + pick(names) + " protocol=" + pick(protocols) + " topics=" + s.Pick(subscriptions) + assignor +
			s.Option("static", 60, "true") + s.Option("cooperative", 100, "true")
	}
	partition := func() string { return s.Pick("t/0 t/1 u/0") }
	choices := []sequence.Choice{
		{Weight: 6, Command: start},
		{Weight: 3, Command: func() string { return "stop " + pick(names) + leave }},
		{Weight: 2, Feature: "subscribe", Command: func() string { return "subscribe " + pick(names) + " topics=" + s.Pick(subscriptions) }},
		{Weight: 1, Feature: "static", Command: func() string { return "remove " + pick(names) }},
		{Weight: 4, Feature: "offsets", Command: func() string {
			return fmt.Sprint("commit ", partition(), " offset=", s.IntN(20), " by=", pick(names+",admin"), s.Option("stale", 20, "true"))
		}},
		{Weight: 2, Feature: "transactions", Command: func() string {
			return fmt.Sprint("send-offset ", partition(), " offset=", s.IntN(20), " by=x member=", pick(names))
		}},
		{Weight: 1, Feature: "transactions", Command: func() string { return "end x commit=" + s.Pick("true false") }},
		{Weight: 1, Feature: "offsets", Command: func() string { return "delete-offset " + partition() }},
		{Weight: 1, Feature: "delete-group", Command: func() string { return "delete-group" }},
	}
	if !uniform {
		choices = append(choices,
			sequence.Choice{Weight: 1, Feature: "partitions", Command: func() string { return fmt.Sprint("add-partitions t total=", s.Between(3, 6)) }},
			sequence.Choice{Weight: 2, Feature: "topics", Command: func() string { return s.Pick("create delete-topic") + " u" }})
	}
	count := s.Between(10, 25)
	if !settled {
		count = s.Between(25, 60)
		choices = append(choices,
			sequence.Choice{Weight: 20, Command: func() string { return "poll " + pick(names) + s.Option("lose", 10, "true") }},
			sequence.Choice{Weight: 3, Command: func() string { return "settle" }})
	}
	commands := s.Commands(count, choices)
	for i := 0; settled && i < len(commands); i++ {
		commands[i] += " settle=true"
	}
	return slices.Concat([]string{fmt.Sprint("create t partitions=", partitions), "create u partitions=2"}, commands, []string{"settle", "offsets"})
}

// start runs "start MEMBER protocol=classic|consumer topics=LIST [static=true] [cooperative=true] [assignor=NAME]".
// It stops a running member first.
func (s *session) start(c sequence.Command) {
	name := c.Args[0]
	s.stopMember(name, !c.Bool("static"))
	m := &member{name: name, classic: c.Options["protocol"] == "classic", cooperative: c.Bool("cooperative"), mustJoin: true}
	if c.Bool("static") {
		m.instance = &name
	}
	if c.Has("assignor") {
		m.assignor, s.countsOnly = new(c.Options["assignor"]), true
	}
	if s.serial++; !m.classic {
		m.id = fmt.Sprint(name, "-", s.serial)
	}
	s.members[name] = m
	s.subscribe(c)
}

// subscribe runs "subscribe MEMBER topics=LIST".
func (s *session) subscribe(c sequence.Command) {
	if m := s.members[c.Args[0]]; m != nil && m.pending == nil {
		m.topics, m.mustJoin = nil, true
		for name := range strings.SplitSeq(c.Options["topics"], ",") {
			m.topics = append(m.topics, s.prefix+name)
		}
		m.subscriptions++
		s.step(m, false)
	}
}

// poll runs "poll MEMBER [lose=true]", which sends the member's next request. A lost response is ignored.
func (s *session) poll(c sequence.Command) {
	if m := s.members[c.Args[0]]; m != nil {
		s.step(m, c.Bool("lose"))
	}
}

// stop runs "stop MEMBER [leave=true]". A static member keeps its place, unless it leaves.
func (s *session) stop(c sequence.Command) { s.stopMember(c.Args[0], c.Bool("leave")) }

func (s *session) stopMember(name string, leave bool) {
	m := s.members[name]
	if m == nil {
		return
	}
	delete(s.members, name)
	leave = leave || m.instance == nil
	switch {
	case !m.classic:
		request := &kmsg.ConsumerGroupHeartbeatRequest{Group: s.group().group, MemberID: m.id, InstanceID: m.instance, MemberEpoch: -2, RebalanceTimeoutMillis: -1}
		if leave {
			request.MemberEpoch = -1
		}
		s.printf("%s leave %s", name, codeName(call[*kmsg.ConsumerGroupHeartbeatResponse](s.client, s.group(), 1, request).ErrorCode))
	case leave:
		s.leaveGroup(name, kmsg.LeaveGroupRequestMember{MemberID: m.id, InstanceID: m.instance})
	}
	s.disconnect(name)
}

// remove runs "remove MEMBER", with which an operator removes a static member.
func (s *session) remove(c sequence.Command) {
	s.leaveGroup(c.Args[0], kmsg.LeaveGroupRequestMember{InstanceID: &c.Args[0]})
}

func (s *session) leaveGroup(name string, who kmsg.LeaveGroupRequestMember) {
	request := &kmsg.LeaveGroupRequest{Group: s.group().group, Members: []kmsg.LeaveGroupRequestMember{who}}
	response := call[*kmsg.LeaveGroupResponse](s.client, s.group(), 5, request)
	code := response.ErrorCode
	if code == 0 {
		code = response.Members[0].ErrorCode
	}
	s.printf("%s leave %s", name, codeName(code))
}

// afterGroupCommand collects the responses that a command has released, and adds the group's state to the results.
func (s *session) afterGroupCommand(c sequence.Command) {
	if groupCommands[c.Verb] == nil && len(s.members) == 0 {
		return
	}
	s.collect()
	if c.Verb == "settle" || c.Bool("settle") {
		s.settle(c.Bool("settle"))
	}
	s.observe = func() []string {
		s.collect()
		_, description := s.describeGroup()
		var lines []string
		for _, m := range s.runningMembers() {
			lines = append(lines, m.events...)
		}
		return append(lines, description...)
	}
}

func (s *session) runningMembers() []*member {
	return slices.SortedFunc(maps.Values(s.members), func(a, b *member) int { return strings.Compare(a.name, b.name) })
}

// settle lets all members continue until a round changes nothing. It reports only where they end, because the way
// there depends on which member leads. If no stopped member can hold up a rebalance, it waits for every response.
func (s *session) settle(unobstructed bool) {
	progress := func() (all []string) {
		for _, m := range s.runningMembers() {
			all = append(all, fmt.Sprint(m.generation, m.owned, m.mustJoin, m.mustSync, m.pending == nil, m.failure))
		}
		return all
	}
	waits := func(m *member) bool { return unobstructed && m.pending != nil }
	for start, quiet := time.Now(), 0; quiet < 2 && time.Since(start) < timeout/2; {
		if !slices.ContainsFunc(s.runningMembers(), waits) {
			quiet++
		}
		for _, m := range s.runningMembers() {
			before := progress()
			s.step(m, false)
			if s.collect(); !slices.Equal(before, progress()) {
				quiet = 0
			}
		}
	}
	for _, m := range s.runningMembers() {
		m.events = nil
		m.logf("generation=%d owns=%s waits=%t %s", m.generation, s.showAssignment(m.owned), m.pending != nil, m.failure)
	}
}

// collect processes responses until every unanswered request has a reason to wait.
func (s *session) collect() {
	for start := time.Now(); ; {
		var waiting []*member
		for _, m := range s.runningMembers() {
			if m.pending != nil && !s.receive(m, 5*time.Millisecond+time.Since(start)/8) {
				waiting = append(waiting, m)
			}
		}
		if len(waiting) == 0 {
			return
		}
		state, _ := s.describeGroup()
		waiting = slices.DeleteFunc(waiting, func(m *member) bool { return m.waitsIn == state })
		if len(waiting) == 0 {
			return
		}
		if time.Since(start) > 20*time.Second {
			waiting[0].pending, waiting[0].failure = nil, "no response"
			waiting[0].logf("no response")
		}
	}
}

// describeGroup returns the state of a classic group, and the description of a group of either type.
func (s *session) describeGroup() (state string, lines []string) {
	names := []string{s.group().group}
	name := func(clientID string, instance *string) string {
		if instance != nil {
			return clientID + " (static)"
		}
		return clientID
	}
	classic := call[*kmsg.DescribeGroupsResponse](s.client, s.group(), 6, &kmsg.DescribeGroupsRequest{Groups: names}).Groups[0]
	if classic.ErrorCode != kerr.GroupIDNotFound.Code {
		for _, m := range classic.Members {
			lines = append(lines, name(m.ClientID, m.InstanceID))
			if classic.State == "Stable" {
				lines[len(lines)-1] += " " + s.showAssignment(parseAssignment(m.MemberAssignment))
			}
		}
		slices.Sort(lines)
		return classic.State, []string{fmt.Sprintf("group classic %s [%s]", classic.State, strings.Join(lines, ", "))}
	}
	g := call[*kmsg.ConsumerGroupDescribeResponse](s.client, s.group(), 1, &kmsg.ConsumerGroupDescribeRequest{Groups: names}).Groups[0]
	if g.ErrorCode != 0 {
		return "", []string{"group " + codeName(g.ErrorCode)}
	}
	show := func(a kmsg.Assignment) string {
		partitions := assignment{}
		for _, t := range a.TopicPartitions {
			partitions[t.Topic] = t.Partitions
		}
		return s.showAssignment(partitions)
	}
	for _, m := range g.Members {
		lines = append(lines, fmt.Sprintf("member %s epoch=%d has=%s target=%s", name(m.ClientID, m.InstanceID), m.MemberEpoch,
			show(m.Assignment), show(m.TargetAssignment)))
	}
	slices.Sort(lines)
	return "", slices.Insert(lines, 0, fmt.Sprintf("group consumer %s epoch=%d", g.State, g.Epoch))
}
