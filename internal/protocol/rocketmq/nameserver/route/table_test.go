package route

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/wire"
)

// registered says what a broker of cluster c registers: T, and its own name as a topic.
func registered(name string, id int64, addr string, version int64, topics ...string) *Registration {
	r := &Registration{Cluster: "c", Name: name, ID: id, Addr: addr, HA: addr + "-ha",
		Version: Version{Counter: version}, Topics: map[string]Topic{}}
	for _, t := range append(topics, name) {
		r.Topics[t] = Topic{Name: t, Read: 4, Write: 4, Perm: wire.PermRead | wire.PermWrite}
	}
	return r
}

// where writes a topic's route: NAME perm ID=ADDR,...
func where(t *Table, topic string) string {
	var r wire.Route
	t.AddTo(&r, topic)
	var all []string
	for i, b := range r.Brokers {
		s := fmt.Sprintf("%s %d", b.Name, r.Queues[i].Perm)
		for _, a := range b.Addrs {
			s += fmt.Sprintf(" %d=%s", a.ID, a.Addr)
		}
		all = append(all, s)
	}
	return strings.Join(all, ", ")
}

func TestBrokersComeAndGo(t *testing.T) {
	table := &Table{}
	register := func(now core.Time, conn uint64, r *Registration) Answer {
		t.Helper()
		a, err := table.Register(now, conn, r)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	is := func(topic, want string) {
		t.Helper()
		if got := where(table, topic); got != want {
			t.Errorf("%s is at %q, not %q", topic, got, want)
		}
	}
	if a := register(0, 1, registered("a", 0, "m", 1, "T")); a != (Answer{}) {
		t.Errorf("a master is told of %v", a)
	}
	if a := register(0, 2, registered("a", 1, "s", 1, "T")); a != (Answer{"m", "m-ha"}) {
		t.Errorf("a slave is told of %v", a)
	}
	register(0, 3, registered("b", 0, "n", 1, "T", "U"))
	is("T", "a 6 0=m 1=s, b 6 0=n")
	is("U", "b 6 0=n")
	is("a", "a 6 0=m 1=s")

	// One topic alone may follow; an administrator's word outlives what repeats it.
	register(0, 3, &Registration{Cluster: "c", Name: "b", Addr: "n", Version: Version{Counter: 2},
		Topics: map[string]Topic{"V": {Perm: 6}}})
	is("V", "b 6 0=n")
	if n, known := table.SetWritable("b", false); n != 4 || !known {
		t.Errorf("%d topics, %v", n, known)
	}
	register(0, 3, registered("b", 0, "n", 2, "T", "U", "V"))
	is("T", "a 6 0=m 1=s, b 4 0=n")
	register(0, 3, registered("b", 0, "n", 3, "T", "U", "V"))
	is("T", "a 6 0=m 1=s, b 6 0=n")

	// A master's end leaves its slave, which becomes the master where it says so.
	table.Closed(1)
	is("T", "a 6 1=s, b 6 0=n")
	register(0, 2, registered("a", 0, "s", 1, "T"))
	is("T", "a 6 0=s, b 6 0=n")

	// Who is silent goes, who was heard stays.
	if v, known := table.Heard(60*core.Second, "c", "n"); !known || v.Counter != 3 {
		t.Errorf("b is known: %v, with version %v", known, v)
	}
	table.Expire(121 * core.Second)
	is("T", "b 6 0=n")
	table.Unregister("b", "other")
	is("T", "b 6 0=n")
	table.Unregister("b", "n")
	is("T", "")
	if len(table.Brokers()) != 0 || table.entries != 0 {
		t.Errorf("%v is left, with %d entries", table.Brokers(), table.entries)
	}
}

func TestAConnectionsEndTakesWhoCameByItAlone(t *testing.T) {
	table := &Table{}
	for conn := range uint64(2) { // the broker called again before its old connection was found dead
		if _, err := table.Register(0, conn, registered("a", 0, "m", 1, "T")); err != nil {
			t.Fatal(err)
		}
	}
	table.Closed(0)
	if got := where(table, "T"); got != "a 6 0=m" {
		t.Errorf("T is at %q", got)
	}
}

func TestASlaveStandsInForReading(t *testing.T) {
	yes := true
	table := &Table{Settings: Settings{ActingMaster: true}}
	for id, addr := range []string{"m", "s", "z"} {
		r := registered("a", int64(id), addr, 1, "T", membersPrefix+"a")
		r.Acting = &yes
		if _, err := table.Register(0, uint64(id), r); err != nil {
			t.Fatal(err)
		}
	}
	table.Closed(0)
	if got := where(table, "T"); got != "a 4 0=s 2=z" {
		t.Errorf("T is at %q", got)
	}
	if got := where(table, membersPrefix+"a"); got != "a 4 1=s 2=z" {
		t.Errorf("its members are %q", got)
	}
	table.Settings.ActingMaster = false
	if got := where(table, "T"); got != "a 4 1=s 2=z" {
		t.Errorf("T is at %q", got)
	}
}

func TestWhatCannotBeIsRefused(t *testing.T) {
	table := &Table{}
	one := registered("a", 0, "m", 1)
	if _, err := table.Register(0, 1, one); err == nil || len(table.names) != 0 {
		t.Errorf("a topic before its broker: %v", err)
	}
	newer := registered("a", 0, "m", 1, "T")
	newer.Version.State = 7
	if _, err := table.Register(0, 1, newer); err != nil {
		t.Fatal(err)
	}
	other := registered("a", 0, "x", 1, "T")
	other.Cluster = "d"
	if _, err := table.Register(0, 2, other); err == nil {
		t.Error("two clusters share a name")
	}
	if _, err := table.Register(0, 2, registered("a", 0, "x", 9, "T")); err != nil {
		t.Error(err)
	}
	if got := where(table, "T"); got != "a 6 0=m" {
		t.Errorf("T is at %q: a former master took the place of the present one", got)
	}
	if table.AddTopic("U", []wire.RouteQueues{{Broker: "a"}, {Broker: "b"}}) || where(table, "U") != "" {
		t.Error("a topic was registered for a broker that is not")
	}
}
