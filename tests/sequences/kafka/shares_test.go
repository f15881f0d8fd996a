//go:build full

package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/tests/support/sequence"
)

// shareCommands use the share group "s" and the partition t/0. A member joins at its first command.
var shareCommands = handlers{
	"share-configure":      (*session).shareConfigure,
	"share-fetch":          (*session).shareFetch,
	"share-ack":            (*session).shareAck,
	"share-consume":        (*session).shareConsume,
	"share-leave":          (*session).shareLeave,
	"share-disconnect":     (*session).shareDisconnect,
	"share-offsets":        (*session).shareOffsets,
	"share-reset":          (*session).shareReset,
	"share-delete-offsets": (*session).shareDeleteOffsets,
}

// acknowledgeTypes has the letters for gap, accept, release, reject and renew at the indexes that are their codes.
const acknowledgeTypes = "-arxn"

type shareMember struct {
	name, id string
	received []acquired // all that it has not acknowledged, in the order of their arrival
}

type acquired struct {
	offset     int64
	deliveries int16
	value      string // empty for a transaction marker
}

func generateShares(s *sequence.Source) []string {
	// Acquisitions do not survive their leader, so under faults each command acknowledges what it has fetched.
	settled := s.Comparison == sequence.Faults || s.Feature("settled") && s.Feature("consume")
	transactions := settled && s.Feature("transactions")
	who := func() string { return s.Pick("a a b") }
	types := func() string { return " types=" + s.Pick("a a a r r x ar ra arx rrx") }
	produce := func() string { return fmt.Sprint("produce t/0 count=", s.Between(1, 5)) }
	choices := []sequence.Choice{
		{Weight: 6, Command: produce},
		{Weight: 2, Command: func() string { return "share-offsets" }},
		{Weight: 2, Feature: "leave", Command: func() string { return "share-leave " + who() }},
		{Weight: 1, Feature: "trim", Command: func() string { return fmt.Sprint("trim t/0 offset=", s.IntN(12)) }},
		{Weight: 2, Feature: "reset", Command: func() string { return fmt.Sprint("share-reset offset=", s.IntN(8), s.Option("leave", 70, "true")) }},
		{Weight: 1, Feature: "delete", Command: func() string { return "share-delete-offsets" + s.Option("leave", 70, "true") }},
		{Weight: 1, Feature: "delete", Command: func() string { return "delete-group group=s" }},
	}
	switch {
	case transactions: // Kafka counts markers as records, so these members take everything
		choices = append(choices,
			sequence.Choice{Weight: 4, Command: func() string { return produce() + " by=x" }},
			sequence.Choice{Weight: 3, Command: func() string { return "end x commit=" + s.Pick("true false") }},
			sequence.Choice{Weight: 8, Command: func() string { return "share-consume " + who() + types() }})
	case settled:
		choices = append(choices, sequence.Choice{Weight: 10, Command: func() string {
			return fmt.Sprint("share-consume ", who(), " max=", s.Between(1, 6), types())
		}})
	default:
		choices = append(choices,
			sequence.Choice{Weight: 9, Command: func() string {
				return "share-fetch " + who() + " max=" + s.Pick("1 2 3 5 500") + s.Option("exact", 60, "true") + s.Option("batch", 50, "1 3")
			}},
			sequence.Choice{Weight: 9, Command: func() string {
				return fmt.Sprint("share-ack ", who(), " skip=", s.Pick("0 0 0 1 2"), " count=", s.Pick("1 2 3 9"), types(), s.Option("owner", 10, "a b"))
			}},
			sequence.Choice{Weight: 2, Feature: "disconnect", Command: func() string { return "share-disconnect " + who() }},
			sequence.Choice{Weight: 1, Feature: "renew", Command: func() string { return "share-ack " + who() + " count=2 types=n" }})
	}
	configure := "share-configure share.auto.offset.reset=" + s.Pick("earliest earliest latest") + s.Option("share.isolation.level", 100, "read_committed")
	return slices.Concat([]string{"create t", configure}, s.Commands(s.Between(15, 40), choices),
		[]string{"share-leave a", "share-leave b", "share-consume c types=a", "share-offsets"})
}

func (s *session) shareGroup() route { return route{group: s.prefix + "s"} }

// shareConfigure runs "share-configure SETTING=VALUE...".
func (s *session) shareConfigure(c sequence.Command) {
	s.configure(kmsg.ConfigResourceTypeGroupConfig, s.shareGroup().group, c.Options)
	if c.Options["share.isolation.level"] == "read_committed" {
		s.shareIsolation = 1
	}
}

// shareMember returns a member that has been assigned the partition, or nil if the topic does not exist.
func (s *session) shareMember(name string) *shareMember {
	if s.shareMembers[name] != nil || s.topics["t"] == nil {
		return s.shareMembers[name]
	}
	s.serial++
	m := &shareMember{name: name, id: fmt.Sprint(s.prefix, name, s.serial)}
	request := &kmsg.ShareGroupHeartbeatRequest{GroupID: s.shareGroup().group, MemberID: m.id, SubscribedTopicNames: []string{s.prefix + "t"}}
	eventually(func() error {
		response := call[*kmsg.ShareGroupHeartbeatResponse](s.client, s.shareGroup(), 1, request)
		request.MemberEpoch = must(response.MemberEpoch, kerr.ErrorForCode(response.ErrorCode))
		if response.Assignment == nil || len(response.Assignment.TopicPartitions) == 0 {
			return errors.New("the member gets no partition")
		}
		return nil
	})
	s.shareMembers[name] = m
	return m
}

// acquire sends a ShareFetch, and returns the acquired records.
func (s *session) acquire(m *shareMember, limit, batchSize int, exact bool) (records []acquired) {
	request := &kmsg.ShareFetchRequest{GroupID: new(s.shareGroup().group), MemberID: &m.id, MaxWaitMillis: 100, MinBytes: 1, MaxBytes: 1 << 20,
		MaxRecords: int32(limit), BatchSize: int32(batchSize), Topics: []kmsg.ShareFetchRequestTopic{{TopicID: s.topics["t"].id,
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}}}
	if exact {
		request.ShareAcquireMode = 1
	}
	response := callAs[*kmsg.ShareFetchResponse](s.client, m.name, s.partition("t/0"), 2, request)
	s.succeeded(response.ErrorCode)
	for _, t := range response.Topics {
		p := t.Partitions[0]
		s.succeeded(p.ErrorCode)
		values := map[int64]string{}
		all, _ := decode(p.Records, nil)
		for _, r := range all {
			values[r.offset] = r.value
		}
		for _, r := range p.AcquiredRecords {
			for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
				records = append(records, acquired{offset, r.DeliveryCount, values[offset]})
			}
		}
	}
	return records
}

// acquireSome repeats a fetch that returns nothing, because that also happens while a broker loads or releases records.
// The member has already acquired held records in this command.
func (s *session) acquireSome(m *shareMember, limit, batchSize int, exact bool, held int) []acquired {
	for start := time.Now(); ; {
		if records := s.acquire(m, limit, batchSize, exact); len(records) > 0 {
			return records
		}
		if time.Since(start) > s.patience(held) {
			return nil
		}
	}
}

// patience returns how long to fetch, given whether the group's lag promises records.
func (s *session) patience(held int) time.Duration {
	for _, m := range s.shareMembers {
		held += len(m.received)
	}
	to := s.partition("t/0")
	end, readable := s.listOffset(to, latest, 0).Offset, s.listOffset(to, latest, s.shareIsolation).Offset
	promised := slices.ContainsFunc(s.describeShareOffsets().Topics, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool {
		p := t.Partitions[0]
		if p.Lag < 0 { // unknown after a reset
			p.Lag = end - p.StartOffset
		}
		return p.StartOffset < 0 || p.Lag > int64(held)+end-readable
	})
	switch {
	case !promised:
		return 150 * time.Millisecond
	case s.peer: // Kafka's offsets can be outdated
		return time.Second
	}
	return 15 * time.Second
}

func showAcquired(records []acquired) (lines []string) {
	for _, r := range records {
		if r.value != "" {
			lines = append(lines, fmt.Sprintf("%d %s delivery=%d", r.offset, r.value, r.deliveries))
		}
	}
	return lines
}

// shareFetch runs "share-fetch MEMBER max=N [batch=N] [exact=true]".
func (s *session) shareFetch(c sequence.Command) {
	m := s.shareMember(c.Args[0])
	if m == nil {
		return
	}
	var records []acquired
	s.observe = func() []string {
		if len(records) == 0 {
			records = s.acquireSome(m, c.Int("max", 500), c.Int("batch", 500), c.Bool("exact"), 0)
			m.received = append(m.received, records...)
		}
		return showAcquired(records)
	}
}

// shareConsume runs "share-consume MEMBER [max=N] types=LETTERS", which fetches the first records and acknowledges them.
func (s *session) shareConsume(c sequence.Command) {
	m := s.shareMember(c.Args[0])
	if m == nil {
		return
	}
	var records []acquired
	for limit := c.Int("max", 500); len(records) < limit; {
		more := s.acquireSome(m, limit-len(records), 500, true, len(records))
		if len(more) == 0 {
			break
		}
		records = append(records, more...)
	}
	slices.SortFunc(records, func(a, b acquired) int { return int(a.offset - b.offset) })
	s.lines = append(s.lines, showAcquired(records)...)
	s.acknowledge(m, records, c.Options["types"])
}

// shareAck runs "share-ack MEMBER skip=N count=N types=LETTERS [owner=MEMBER]", for records that the owner has received.
func (s *session) shareAck(c sequence.Command) {
	m, owner := s.shareMembers[c.Args[0]], s.shareMembers[c.Args[0]]
	if c.Has("owner") {
		owner = s.shareMembers[c.Options["owner"]]
	}
	if m == nil || owner == nil {
		return
	}
	from := min(c.Int("skip", 0), len(owner.received))
	to := min(from+c.Int("count", 1), len(owner.received))
	records := slices.SortedFunc(slices.Values(owner.received[from:to]), func(a, b acquired) int { return int(a.offset - b.offset) })
	if s.acknowledge(m, records, c.Options["types"]) && c.Options["types"] != "n" {
		owner.received = slices.Delete(owner.received, from, to)
	}
}

// acknowledge applies the types to the records in turn, with one batch for each run of offsets.
func (s *session) acknowledge(m *shareMember, records []acquired, types string) bool {
	if len(records) == 0 {
		return true
	}
	var batches []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch
	var settled []string // the values that the group does not deliver again
	turn := 0
	for i, r := range records {
		if i == 0 || r.offset != records[i-1].offset+1 {
			batches = append(batches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: r.offset})
		}
		code := 0
		if r.value != "" {
			code = strings.IndexByte(acknowledgeTypes, types[turn%len(types)])
			turn++
		}
		if letter := acknowledgeTypes[code]; letter == 'a' || letter == 'x' {
			settled = append(settled, r.value)
		}
		last := &batches[len(batches)-1]
		last.LastOffset, last.AcknowledgeTypes = r.offset, append(last.AcknowledgeTypes, int8(code))
	}
	for i := range batches { // like clients, send a single type if all are the same
		if same := slices.Compact(slices.Clone(batches[i].AcknowledgeTypes)); len(same) == 1 {
			batches[i].AcknowledgeTypes = same
		}
	}
	request := &kmsg.ShareAcknowledgeRequest{GroupID: new(s.shareGroup().group), MemberID: &m.id, IsRenewAck: types == "n",
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.topics["t"].id,
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: batches}}}}}
	response := callAs[*kmsg.ShareAcknowledgeResponse](s.client, m.name, s.partition("t/0"), 2, request)
	if !s.succeeded(response.ErrorCode) || !s.succeeded(response.Topics[0].Partitions[0].ErrorCode) {
		return false
	}
	for _, value := range settled {
		s.note("settled %s", value)
	}
	return true
}

// shareLeave runs "share-leave MEMBER", which closes the member's session and leaves the group.
func (s *session) shareLeave(c sequence.Command) { s.leaveShareGroup(c.Args[0]) }

func (s *session) leaveShareGroup(name string) {
	m := s.shareMembers[name]
	if m == nil {
		return
	}
	// The result is ignored, because a session does not survive its node.
	callAs[*kmsg.ShareAcknowledgeResponse](s.client, name, s.partition("t/0"), 2,
		&kmsg.ShareAcknowledgeRequest{GroupID: new(s.shareGroup().group), MemberID: &m.id, ShareSessionEpoch: -1})
	request := &kmsg.ShareGroupHeartbeatRequest{GroupID: s.shareGroup().group, MemberID: m.id, MemberEpoch: -1}
	s.succeeded(call[*kmsg.ShareGroupHeartbeatResponse](s.client, s.shareGroup(), 1, request).ErrorCode)
	s.dropShareSession(m)
	delete(s.shareMembers, name)
}

// shareDisconnect runs "share-disconnect MEMBER". The member stays in the group, and loses its records.
func (s *session) shareDisconnect(c sequence.Command) {
	if m := s.shareMembers[c.Args[0]]; m != nil {
		s.dropShareSession(m)
	}
}

func (s *session) dropShareSession(m *shareMember) {
	s.disconnect(m.name)
	if len(m.received) > 0 {
		time.Sleep(200 * time.Millisecond) // no response says when the records are released
	}
	m.received = nil
}

// leaveIfRequested makes all members leave if the command has leave=true.
func (s *session) leaveIfRequested(c sequence.Command) {
	for name := range s.shareMembers {
		if c.Bool("leave") {
			s.leaveShareGroup(name)
		}
	}
}

func (s *session) describeShareOffsets() kmsg.DescribeShareGroupOffsetsResponseGroup {
	request := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: s.shareGroup().group}}}
	return call[*kmsg.DescribeShareGroupOffsetsResponse](s.client, s.shareGroup(), 1, request).Groups[0]
}

// shareOffsets runs "share-offsets".
func (s *session) shareOffsets(sequence.Command) {
	s.observe = func() (lines []string) {
		group := s.describeShareOffsets()
		for _, t := range group.Topics {
			p := t.Partitions[0]
			lines = append(lines, fmt.Sprintf("start=%d lag=%d %s", p.StartOffset, p.Lag, codeName(p.ErrorCode)))
		}
		if group.ErrorCode != 0 {
			lines = append(lines, codeName(group.ErrorCode))
		}
		return lines
	}
}

// shareReset runs "share-reset offset=N [leave=true]". Like Kafka's tool, it keeps the offset within the log.
func (s *session) shareReset(c sequence.Command) {
	s.leaveIfRequested(c)
	to := s.partition("t/0")
	offset := min(max(int64(c.Int("offset", 0)), s.listOffset(to, earliest, 0).Offset), s.listOffset(to, latest, 0).Offset)
	request := &kmsg.AlterShareGroupOffsetsRequest{GroupID: s.shareGroup().group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: to.topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}}}}
	if response := call[*kmsg.AlterShareGroupOffsetsResponse](s.client, s.shareGroup(), 0, request); s.succeeded(response.ErrorCode) {
		s.succeeded(response.Topics[0].Partitions[0].ErrorCode)
	}
}

// shareDeleteOffsets runs "share-delete-offsets [leave=true]".
func (s *session) shareDeleteOffsets(c sequence.Command) {
	s.leaveIfRequested(c)
	request := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: s.shareGroup().group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: s.prefix + "t"}}}
	if response := call[*kmsg.DeleteShareGroupOffsetsResponse](s.client, s.shareGroup(), 0, request); s.succeeded(response.ErrorCode) {
		s.succeeded(response.Topics[0].ErrorCode)
	}
}
