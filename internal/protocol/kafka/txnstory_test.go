package kafka

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core/record"
)

const transactionsAsked = "testdata/transactions.txt"

// TestTransactionsAreAnsweredAsInKafka sends what stands behind > in testdata; behind = is what Kafka 4.2.0 answered.
// Producers are called a, b, ... in the order in which their ids appear.
func TestTransactionsAreAnsweredAsInKafka(t *testing.T) {
	addr := *realKafka
	if addr == "" {
		addr = serve(t, Config{AutoCreate: true}).addr
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.MaxVersions(nil), kgo.RequestRetries(0))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	file, err := os.ReadFile(transactionsAsked)
	if err != nil {
		t.Fatal(err)
	}
	a := &txnAsker{t: t, cl: cl, ctx: within(t)}
	lines := strings.Split(strings.TrimRight(string(file), "\n"), "\n")
	for i, line := range lines {
		asked, ok := strings.CutPrefix(line, "> ")
		if !ok {
			continue
		}
		asked, _, _ = strings.Cut(asked, " = ")
		got := a.ask(strings.Fields(asked))
		if *realKafka != "" {
			lines[i] = "> " + asked + " = " + got
			continue
		}
		_, want, _ := strings.Cut(line, " = ")
		if got != want {
			t.Errorf("line %d, %s: %s, should be %s", i+1, asked, got, want)
		}
	}
	if *realKafka != "" {
		if err := os.WriteFile(transactionsAsked, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

type txnAsker struct {
	t         *testing.T
	cl        *kgo.Client
	ctx       context.Context
	id, topic string
	topicID   [16]byte
	producers []int64
	stories   int
}

// begin makes a topic and a transactional id that nobody had.
func (a *txnAsker) begin() string {
	a.stories++
	a.id = fmt.Sprintf("txn-%d-%d", a.stories, time.Now().UnixNano())
	a.topic, a.producers = a.id, nil
	q := kmsg.NewPtrCreateTopicsRequest()
	q.TimeoutMillis = 30_000
	one := kmsg.NewCreateTopicsRequestTopic()
	one.Topic, one.NumPartitions, one.ReplicationFactor = a.topic, 3, 1
	q.Topics = append(q.Topics, one)
	r, err := q.RequestWith(a.ctx, a.cl)
	if err != nil || r.Topics[0].ErrorCode != 0 {
		a.t.Fatal(err, r)
	}
	a.topicID = r.Topics[0].TopicID
	for kind, key := range map[int8]string{0: "g-" + a.id, 1: a.id} {
		for code := int16(-1); code != 0; {
			q := kmsg.NewPtrFindCoordinatorRequest()
			q.CoordinatorType, q.CoordinatorKeys = kind, []string{key}
			r, err := q.RequestWith(a.ctx, a.cl)
			if err != nil {
				a.t.Fatal(err)
			}
			if code = r.Coordinators[0].ErrorCode; code != 0 {
				time.Sleep(20 * time.Millisecond)
			}
		}
	}
	return "-"
}

// producer reads a/3, and a+1000/3 for an id that nobody has.
func (a *txnAsker) producer(text string) (id int64, epoch int16) {
	name, e, _ := strings.Cut(text, "/")
	n, err := strconv.Atoi(e)
	if err != nil {
		a.t.Fatal(text, err)
	}
	name, more, _ := strings.Cut(name, "+")
	plus, _ := strconv.Atoi(more)
	return a.producers[name[0]-'a'] + int64(plus), int16(n)
}

// name is how a producer is shown.
func (a *txnAsker) name(id int64, epoch int16) string {
	i := slices.Index(a.producers, id)
	if i < 0 {
		i, a.producers = len(a.producers), append(a.producers, id)
	}
	return fmt.Sprintf("%c/%d", 'a'+i, epoch)
}

// ask sends a request, and again while the answer is that one must wait.
func (a *txnAsker) ask(words []string) string {
	if words[0] == "story" {
		return a.begin()
	}
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		got := a.once(words)
		code, _, _ := strings.Cut(got, " ")
		waits := slices.Contains([]string{"3", "6", "14", "15", "16", "19", "51", "88", "Ongoing", "PrepareAbort"}, code) && !slices.Contains(words, "once")
		if !waits || time.Now().After(end) {
			return got
		}
	}
}

func (a *txnAsker) once(words []string) string {
	opts := map[string]string{}
	for _, w := range words[1:] {
		k, v, _ := strings.Cut(w, "=")
		opts[k] = v
	}
	num := func(name string, def int) int {
		if n, err := strconv.Atoi(opts[name]); err == nil {
			return n
		}
		return def
	}
	id, epoch := int64(-1), int16(-1)
	if who := opts["by"]; who != "" {
		id, epoch = a.producer(who)
	}
	v := int16(num("v", -1))
	told := func(code int16, id int64, epoch int16) string {
		if code == 0 && id >= 0 {
			return a.name(id, epoch)
		}
		return fmt.Sprint(code)
	}
	switch words[0] {
	case "init":
		q := kmsg.NewPtrInitProducerIDRequest()
		q.TransactionalID, q.TransactionTimeoutMillis, q.ProducerID, q.ProducerEpoch = &a.id, int32(num("timeout", 60_000)), id, epoch
		if _, none := opts["empty"]; none {
			q.TransactionalID = kmsg.StringPtr("")
		}
		if _, none := opts["no-id"]; none {
			q.TransactionalID = nil
		}
		if _, half := opts["half"]; half {
			q.ProducerEpoch = -1
		}
		r := send[*kmsg.InitProducerIDResponse](a, q, v)
		return told(r.ErrorCode, r.ProducerID, r.ProducerEpoch)
	case "add":
		q := kmsg.NewPtrAddPartitionsToTxnRequest()
		q.TransactionalID, q.ProducerID, q.ProducerEpoch = a.id, id, epoch
		t := kmsg.AddPartitionsToTxnRequestTopic{Topic: a.topic}
		for _, p := range strings.Split(opts["to"], ",") {
			n, _ := strconv.Atoi(p)
			t.Partitions = append(t.Partitions, int32(n))
		}
		q.Topics = append(q.Topics, t)
		var codes []string
		for _, p := range send[*kmsg.AddPartitionsToTxnResponse](a, q, v).Topics[0].Partitions {
			codes = append(codes, fmt.Sprint(p.ErrorCode, " for ", p.Partition))
		}
		slices.SortFunc(codes, func(a, b string) int { return cmp.Compare(a[len(a)-1], b[len(b)-1]) })
		return strings.Join(codes, ", ")
	case "add-group":
		q := kmsg.NewPtrAddOffsetsToTxnRequest()
		q.TransactionalID, q.ProducerID, q.ProducerEpoch, q.Group = a.id, id, epoch, "g-"+a.id
		return fmt.Sprint(send[*kmsg.AddOffsetsToTxnResponse](a, q, v).ErrorCode)
	case "end":
		q := kmsg.NewPtrEndTxnRequest()
		q.TransactionalID, q.ProducerID, q.ProducerEpoch = a.id, id, epoch
		_, q.Commit = opts["commit"]
		r := send[*kmsg.EndTxnResponse](a, q, v)
		if v < 5 {
			return fmt.Sprint(r.ErrorCode)
		}
		return told(r.ErrorCode, r.ProducerID, r.ProducerEpoch)
	case "produce":
		return a.produce(opts, num, id, epoch, v)
	case "send-offset":
		q := kmsg.NewPtrTxnOffsetCommitRequest()
		q.TransactionalID, q.ProducerID, q.ProducerEpoch, q.Group, q.Generation = a.id, id, epoch, "g-"+a.id, -1
		p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		p.Offset = int64(num("offset", 0))
		q.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: a.topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}}}
		return fmt.Sprint(send[*kmsg.TxnOffsetCommitResponse](a, q, v).Topics[0].Partitions[0].ErrorCode)
	case "commit-offset":
		q := kmsg.NewPtrOffsetCommitRequest()
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset = int32(num("to", 0)), int64(num("offset", 0))
		q.Group, q.Topics = "g-"+a.id, []kmsg.OffsetCommitRequestTopic{{Topic: a.topic,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
		return fmt.Sprint(send[*kmsg.OffsetCommitResponse](a, q, 8).Topics[0].Partitions[0].ErrorCode)
	case "delete-offset":
		q := kmsg.NewPtrOffsetDeleteRequest()
		q.Group, q.Topics = "g-"+a.id, []kmsg.OffsetDeleteRequestTopic{{Topic: a.topic,
			Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}}
		return fmt.Sprint(send[*kmsg.OffsetDeleteResponse](a, q, v).ErrorCode)
	case "share-group": // creates a share group with the group's name
		q := kmsg.NewPtrShareGroupHeartbeatRequest()
		q.GroupID, q.MemberID, q.SubscribedTopicNames = "g-"+a.id, "member", []string{a.topic}
		return fmt.Sprint(send[*kmsg.ShareGroupHeartbeatResponse](a, q, 1).ErrorCode)
	case "list":
		q := kmsg.NewPtrListTransactionsRequest()
		q.StateFilters, q.ProducerIDFilters = strings.Split(opts["states"], ","), []int64{id}
		r := send[*kmsg.ListTransactionsResponse](a, q, 0)
		return fmt.Sprintf("%d found %d, unknown %v", r.ErrorCode, len(r.TransactionStates), r.UnknownStateFilters)
	case "offset":
		q := kmsg.NewPtrOffsetFetchRequest()
		q.RequireStable = opts["stable"] != "no"
		q.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "g-" + a.id, MemberEpoch: -1,
			Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: a.topic, Partitions: []int32{0}}}}}
		p := send[*kmsg.OffsetFetchResponse](a, q, 8).Groups[0].Topics[0].Partitions[0]
		return fmt.Sprintf("%d offset %d", p.ErrorCode, p.Offset)
	case "ends", "first": // for both isolations: the end, or the first record with a time
		var out []string
		for _, isolation := range []int8{0, 1} {
			q := kmsg.NewPtrListOffsetsRequest()
			q.ReplicaID, q.IsolationLevel = -1, isolation
			t := kmsg.NewListOffsetsRequestTopic()
			t.Topic = a.topic
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = int32(num("to", 0)), map[string]int64{"ends": -1, "first": 1}[words[0]]
			t.Partitions = append(t.Partitions, p)
			q.Topics = append(q.Topics, t)
			out = append(out, fmt.Sprint(send[*kmsg.ListOffsetsResponse](a, q, 7).Topics[0].Partitions[0].Offset))
		}
		return "at " + strings.Join(out, ", stable ")
	case "state", "describe":
		q := kmsg.NewPtrDescribeTransactionsRequest()
		q.TransactionalIDs = []string{a.id}
		s := send[*kmsg.DescribeTransactionsResponse](a, q, 0).TransactionStates[0]
		if words[0] == "state" {
			return s.State
		}
		return strings.TrimSpace(fmt.Sprintln(s.ErrorCode, s.State, s.TimeoutMillis, len(s.Topics)))
	}
	a.t.Fatal(words)
	return ""
}

func (a *txnAsker) produce(opts map[string]string, num func(string, int) int, id int64, epoch, v int16) string {
	b := testBatch(num("records", 1), "v")
	_, plain := opts["plain"]
	record.SetProducer(b, id, epoch, int32(num("seq", 0)), !plain)
	q := produceTo(a.topic, a.topicID, -1, map[int32][]byte{int32(num("to", 0)): b})
	if _, none := opts["no-id"]; !none {
		q.TransactionID = &a.id
	}
	p := send[*kmsg.ProduceResponse](a, q, v).Topics[0].Partitions[0]
	if p.ErrorCode == 0 {
		return fmt.Sprint("0 at ", p.BaseOffset)
	}
	return fmt.Sprint(p.ErrorCode)
}

// pinned is a request whose version the client does not choose.
type pinned struct {
	kmsg.Request
	version int16
}

func (p *pinned) SetVersion(int16)  { p.Request.SetVersion(p.version) }
func (p *pinned) MaxVersion() int16 { return p.version }

func send[R kmsg.Response](a *txnAsker, q kmsg.Request, version int16) R {
	a.t.Helper()
	if version < 0 {
		version = q.MaxVersion()
	}
	r, err := a.cl.SeedBrokers()[0].Request(a.ctx, &pinned{q, version})
	if err != nil {
		a.t.Fatalf("%T, version %d: %v", q, version, err)
	}
	return r.(R)
}
