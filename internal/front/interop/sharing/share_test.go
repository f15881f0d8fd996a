package sharing

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/fronttest"
	"trine/internal/front/interop"
)

const (
	AMQP     Protocol = "amqp"
	Kafka    Protocol = "kafka"
	RocketMQ Protocol = "rocketmq"
)

// cluster is a broker with what its front ends know of what is shared.
type cluster struct {
	*fronttest.Broker
	t    *testing.T
	book *Book
	mu   sync.Mutex
	seen map[Protocol]map[string]*View // what each front end shows
}

func begin(t *testing.T) *cluster {
	c := &cluster{Broker: fronttest.New(), t: t, seen: map[Protocol]map[string]*View{}}
	t.Cleanup(c.Close)
	for _, i := range interop.All() {
		p := i.Protocol
		c.seen[p] = map[string]*View{}
		Follow(c, p, slog.Default(), func(v *View, gone bool) {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.seen[p][v.Name] = v; gone {
				delete(c.seen[p], v.Name)
			}
		})
	}
	c.book = Open(c, slog.Default())
	return c
}

func (c *cluster) define(names ...string) {
	c.t.Helper()
	for _, name := range names {
		c.await(func(done func(error)) {
			d := core.Definition{Name: name, Policy: core.Single(core.FlushLazy)}
			if strings.Contains(name, "queue") {
				d.Queue = &core.QueueSettings{}
			}
			c.Streams().Define(d, func(_ *core.Stream, err error) { done(err) })
		}, "")
	}
}

// await asks, and wants an error with that text, or none.
func (c *cluster) await(ask func(done func(error)), want string) {
	c.t.Helper()
	told := make(chan error, 1)
	ask(func(err error) { told <- err })
	select {
	case err := <-told:
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			c.t.Fatalf("told %v, not %q", err, want)
		}
	case <-time.After(30 * time.Second):
		c.t.Fatal("no answer")
	}
}

func (c *cluster) share(owner Protocol, name string, want string, with ...Wish) {
	c.t.Helper()
	c.await(func(done func(error)) { c.book.Share(owner, name, with, done) }, want)
}

// shows waits until a protocol's clients are shown these logs under a name; none: nothing.
func (c *cluster) shows(p Protocol, name string, logs ...string) {
	c.t.Helper()
	have := ""
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		have = ""
		c.mu.Lock()
		if v := c.seen[p][name]; v != nil {
			for _, l := range v.Logs {
				have += fmt.Sprint(" ", l.Name)
				if l.Stream == nil {
					have += "†"
				}
			}
		}
		c.mu.Unlock()
		if strings.TrimSpace(have) == strings.Join(logs, " ") {
			return
		}
	}
	c.t.Fatalf("%s's clients are shown %q as %s, not %q", p, have, name, logs)
}

func TestWhatIsSharedIsShownAsItsOwnerHasIt(t *testing.T) {
	c := begin(t)
	c.define("kafka/a/1", "kafka/a/10", "kafka/a/2", "kafka/ab/0", "kafka/a/0")
	c.share(Kafka, "a", "", Wish{With: AMQP}, Wish{RocketMQ, "b"})
	c.shows(AMQP, "a", "kafka/a/0", "kafka/a/1", "kafka/a/2", "kafka/a/10")
	c.shows(RocketMQ, "b", "kafka/a/0", "kafka/a/1", "kafka/a/2", "kafka/a/10")
	c.shows(Kafka, "a")
	c.share(Kafka, "a", "", Wish{With: AMQP}) // it is so already

	c.define("kafka/a/11") // a new partition comes last
	c.shows(AMQP, "a", "kafka/a/0", "kafka/a/1", "kafka/a/2", "kafka/a/10", "kafka/a/11")
	c.shows(RocketMQ, "b", "kafka/a/0", "kafka/a/1", "kafka/a/2", "kafka/a/10", "kafka/a/11")
	numbers := map[uint32]bool{}
	for _, l := range c.seen[RocketMQ]["b"].Logs {
		numbers[l.Number] = true
	}
	if len(numbers) != 5 || numbers[0] {
		t.Errorf("the queues have the numbers %v", numbers)
	}

	c.await(func(done func(error)) { c.book.Unshare(Kafka, "a", []Protocol{AMQP}, done) }, "")
	c.shows(AMQP, "a")
	c.shows(RocketMQ, "b", "kafka/a/0", "kafka/a/1", "kafka/a/2", "kafka/a/10", "kafka/a/11")
	c.await(func(done func(error)) { c.book.Unshare(Kafka, "a", []Protocol{AMQP}, done) }, "not shared with the specified protocols")
}

// TestNoTransactionIsLeftBehindWhenSharingEnds: nobody could end it by the name that is gone.
func TestNoTransactionIsLeftBehindWhenSharingEnds(t *testing.T) {
	c := begin(t)
	c.define("rocket/a/g/0", "rocket/a/g/1")
	c.share(RocketMQ, "a", "", Wish{With: Kafka}, Wish{With: AMQP})
	c.shows(Kafka, "a", "rocket/a/g/0", "rocket/a/g/1")
	write := func(batch []byte) {
		t.Helper()
		c.await(func(done func(error)) {
			c.Log().Append([]core.Append{{Stream: c.Streams().Lookup("rocket/a/g/1").ID, Ack: core.AckCommit, Batch: batch, Here: true,
				Txn: &core.TxnAppend{Begin: true, Marker: -1}, To: appended(done)}})
		}, "")
	}
	unshare := func(with Protocol, want string) {
		t.Helper()
		c.await(func(done func(error)) { c.book.Unshare(RocketMQ, "a", []Protocol{with}, done) }, want)
	}
	var b record.Builder
	b.Reset(0, 0, 1)
	b.Add(&core.Record{Stamp: 1, Value: []byte("v")})
	batch := b.Finish()
	record.SetProducer(batch, 7, 0, 0, true)
	write(batch)
	unshare(Kafka, "an open transaction")
	unshare(AMQP, "") // whose clients have none
	c.shows(Kafka, "a", "rocket/a/g/0", "rocket/a/g/1")
	write(record.NewMarker(record.Commit, 7, 0, 1, 1))
	unshare(Kafka, "")
	c.shows(Kafka, "a")
}

type appended func(error)

func (a appended) Appended(_ uint64, _ core.Appended, err error) { a(err) }

// TestWhatIsSharedAtOnceIsSharedAll: the logs' numbers for RocketMQ are drawn from one document.
func TestWhatIsSharedAtOnceIsSharedAll(t *testing.T) {
	c := begin(t)
	const n = 20
	told := make(chan error, n) // the loop that tells it is wanted for more
	for i := range n {
		name := fmt.Sprint("t", i)
		c.define("kafka/" + name + "/0")
		go c.book.Share(Kafka, name, []Wish{{With: RocketMQ}}, func(err error) { told <- err }) // told below
	}
	for range n {
		if err := <-told; err != nil {
			t.Error(err)
		}
	}
	for i := range n {
		c.shows(RocketMQ, fmt.Sprint("t", i), fmt.Sprintf("kafka/t%d/0", i))
	}
}

func TestWhatItsOwnerRemovesIsSharedNoMore(t *testing.T) {
	c := begin(t)
	c.define("rocket/a/g/0", "rocket/a/h/0")
	c.share(RocketMQ, "a", "", Wish{With: Kafka})
	remove := func(name string) {
		t.Helper()
		c.await(func(done func(error)) { c.Streams().Remove(name, 0, done) }, "")
	}
	remove("rocket/a/g/0")
	c.shows(Kafka, "a", "rocket/a/g/0†", "rocket/a/h/0") // the other keeps its place
	remove("rocket/a/h/0")
	c.shows(Kafka, "a")
	c.define("rocket/a/g/0") // another of that name was shared with nobody
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(time.Millisecond) {
		if _, there := c.Cluster().Get(Key(Kafka, "a")); !there {
			break
		}
		if time.Now().After(end) {
			t.Fatal("the document stays")
		}
	}
	c.shows(Kafka, "a")
	c.share(RocketMQ, "a", "", Wish{With: Kafka})
	c.shows(Kafka, "a", "rocket/a/g/0")
}

func TestWhatCannotBeSharedIsRefused(t *testing.T) {
	c := begin(t)
	c.define("kafka/a.b/0", "kafka/c/0", "kafka/c/1", "amqp/q/%2F/queue", "amqp/q/%2F/s", "amqp/q/%2F/c-1", "rocket/s/g/0",
		"kafka/__consumer_offsets/0", "kafka/d/0")
	c.await(func(done func(error)) {
		c.Cluster().Put([]core.Change{{Key: "rocket/topic/s", Value: []byte("{}")}}, func(_ core.Revision, err error) { done(err) })
	}, "")
	c.share(Kafka, "a.b", "no dots", Wish{With: RocketMQ})
	c.share(Kafka, "a.b", "", Wish{RocketMQ, "a_b"})
	c.share(Kafka, "d", "rocketmq has a shared topic named a_b", Wish{RocketMQ, "a_b"})
	c.share(Kafka, "d", "specified more than once", Wish{With: AMQP}, Wish{AMQP, "e"})
	c.share(Kafka, "d", "at least one protocol", []Wish{}...)
	c.share(Kafka, "d", `unknown protocol "mqtt"`, Wish{With: "mqtt"})
	c.share("mqtt", "d", `unknown protocol "mqtt"`, Wish{With: AMQP})
	c.share(Kafka, "d", "with its own protocol", Wish{With: Kafka})
	c.share(Kafka, "none", "no topic or stream queue", Wish{With: AMQP})
	c.share(Kafka, "__consumer_offsets", "is reserved", Wish{With: AMQP})
	c.share(Kafka, "d", "is reserved", Wish{AMQP, "amq.direct"})
	c.share(AMQP, "queue", "to only one consumer", Wish{With: Kafka})
	c.share(AMQP, "s", "rocketmq has its own topic, exchange or queue named s", Wish{With: RocketMQ})
	c.share(Kafka, "c", "amqp has its own topic, exchange or queue named c", Wish{With: AMQP}) // a queue of its super stream
	c.share(Kafka, "d", "", Wish{AMQP, "x y"})
	if all := c.book.All(); len(all) != 2 || all[0].Name != "a_b" || all[1].Name != "x y" {
		t.Errorf("%d views", len(all))
	}
}

// TestWhatBecameAnotherIsOverFirst: a node that was cut off hears only of what there is in the end.
func TestWhatBecameAnotherIsOverFirst(t *testing.T) {
	c := begin(t)
	c.define("kafka/a/0", "kafka/a/1", "kafka/b/0")
	said := ""
	book := &Book{core: c, log: slog.Default(), views: map[string]*View{}, mending: map[string]bool{},
		changed: func(v *View, gone bool) { said += fmt.Sprintln(v.Of, v.Logs[0].Name, gone) }}
	for _, logs := range [][]string{{"kafka/a/0", "kafka/a/1"}, {"kafka/a/0", "kafka/a/1"}, {"kafka/a/1", "kafka/a/0"}, {"kafka/b/0"}} {
		v := View{Version: version, Owner: Kafka, Of: logs[0][6:7]}
		for _, name := range logs {
			v.Logs = append(v.Logs, Log{Name: name, ID: c.Streams().Lookup(name).ID})
		}
		doc, err := json.Marshal(&v)
		if err != nil {
			t.Fatal(err)
		}
		book.documents([]core.Document{{Key: Key(AMQP, "s"), Revision: 5, Value: doc}})
	}
	if want := "a kafka/a/0 false\na kafka/a/0 false\na kafka/a/0 true\na kafka/a/1 false\na kafka/a/1 true\nb kafka/b/0 false\n"; said != want {
		t.Errorf("told\n%snot\n%s", said, want)
	}
}

// TestWhatIsMadeAnewAtOnceIsSharedWithNobody: a node may hear of an end and of the next beginning together.
func TestWhatIsMadeAnewAtOnceIsSharedWithNobody(t *testing.T) {
	c := begin(t)
	names := []string{"kafka/a/0", "kafka/a/1", "kafka/a/2"}
	c.define(names...)
	c.share(Kafka, "a", "", Wish{With: AMQP})
	c.shows(AMQP, "a", names...)
	var cs []core.Change
	for _, name := range names {
		cs = append(cs, core.Change{Stream: name})
	}
	for _, name := range names {
		cs = append(cs, core.Change{Define: &core.Definition{Name: name, Policy: core.Single(core.FlushLazy)}})
	}
	c.await(func(done func(error)) { c.Cluster().Put(cs, func(_ core.Revision, err error) { done(err) }) }, "")
	c.shows(AMQP, "a")
	c.Idle()
	c.shows(AMQP, "a")
	if d, there := c.Cluster().Get(Key(AMQP, "a")); there {
		t.Errorf("the document is %s", d.Value)
	}
}

// TestWhatTheOwnerAddsComesThoughTheCatalogWasAway when it was to be written down.
func TestWhatTheOwnerAddsComesThoughTheCatalogWasAway(t *testing.T) {
	c := begin(t)
	c.define("kafka/a/0")
	c.share(Kafka, "a", "", Wish{With: AMQP})
	failed := make(chan struct{})
	once := sync.OnceFunc(func() { close(failed) })
	c.Fail(func(verb, name string) error {
		if verb != "put" {
			return nil
		}
		once()
		return &core.Error{Op: verb, Name: name, Kind: core.Unavailable}
	})
	c.define("kafka/a/1")
	<-failed
	c.Fail(nil)
	c.shows(AMQP, "a", "kafka/a/0", "kafka/a/1")
}

// TestStreamsAreNamedAsTheirUsersKnowThem: operators are told of queues and topics.
func TestStreamsAreNamedAsTheirUsersKnowThem(t *testing.T) {
	queue := &core.QueueSettings{}
	for _, c := range []struct {
		name  string
		queue *core.QueueSettings
		want  Object
	}{
		{"amqp/q/%2F/orders/eu", queue, Object{Protocol: AMQP, Kind: "queue", VHost: "/", Name: "orders/eu"}},
		{"amqp/q/a%2Fb%252F/log", nil, Object{Protocol: AMQP, Kind: "stream", VHost: "a/b%2F", Name: "log"}},
		{"amqp/d/%2F/later", queue, Object{Protocol: AMQP, Kind: "exchange", VHost: "/", Name: "later"}},
		{"kafka/clicks/12", nil, Object{Protocol: Kafka, Kind: "topic", Name: "clicks", Part: "12"}},
		{"kafka/__consumer_offsets/3", nil, Object{Protocol: Kafka, Kind: "topic", Name: "__consumer_offsets", Part: "3", Internal: true}},
		{"rocket/orders/broker-a/2", nil, Object{Protocol: RocketMQ, Kind: "topic", Name: "orders", Part: "broker-a/2"}},
		{"rocket/%RETRY%billing/broker-a/0", nil, Object{Protocol: RocketMQ, Kind: "topic", Name: "%RETRY%billing", Part: "broker-a/0", Internal: true}},
		{"rocket/offsets", nil, Object{Protocol: RocketMQ, Name: "offsets", Internal: true}},
		{"other", nil, Object{Name: "other", Internal: true}},
	} {
		if got := ObjectOf(&core.Stream{Definition: core.Definition{Name: c.name, Queue: c.queue}}); got != c.want {
			t.Errorf("%s is %+v, should be %+v", c.name, got, c.want)
		}
	}
}
