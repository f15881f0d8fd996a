package auditlog

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"trine/internal/front/audit"
	"trine/internal/front/fronttest"
)

func open(t *testing.T, o Options) (*audit.Log, *Store) {
	t.Helper()
	log := new(audit.Log)
	o.FileBytes, o.StreamBytes, o.Retention, o.Log = MinFileBytes, MinStreamBytes, time.Hour, slog.New(slog.DiscardHandler)
	s, err := Open(log, o)
	if err != nil {
		t.Fatal(err)
	}
	return log, s
}

// closeAndWait is Close without its time limit, which a stalled machine can exceed.
func closeAndWait(s *Store) {
	s.Close()
	s.writers.Wait()
}

func change(name string) audit.Record {
	return audit.Record{User: "ann", Operation: "queue.delete", Object: audit.Object{Name: name}, Outcome: audit.Success}
}

func TestFloodOfFailedLoginsIsCountedInFewRecords(t *testing.T) {
	const attempts = 30_000
	log, s := open(t, Options{File: filepath.Join(t.TempDir(), "audit.log")})
	for i := range attempts {
		if i%1000 == 0 {
			log.Add(change(strconv.Itoa(i)))
		}
		host := max(i-attempts/2, 0) // first one host, and then many
		log.Add(audit.Record{User: strconv.Itoa(i), Address: fmt.Sprintf("10.0.%d.%d:%d", host/256, host%256, i), Protocol: "amqp",
			Operation: audit.Login, Outcome: audit.Denied, Reason: "invalid username or password"})
	}
	closeAndWait(s)
	logins, err := s.SearchFiles(t.Context(), Query{Operation: audit.Login, Max: attempts})
	counted := 0
	for _, r := range logins.Items {
		if counted += max(r.Count, 1); r.Count > 1 && (r.User != "" || r.Reason == "") {
			t.Errorf("a combined record must keep only what its requests share: %+v", r)
		}
	}
	const perWindow = maxIndividual + maxHostSummary + 1
	if err != nil || counted != attempts || len(logins.Items) > 2*perWindow {
		t.Errorf("%d records count %d of %d attempts: %v", len(logins.Items), counted, attempts, err)
	}
	if changes, err := s.SearchFiles(t.Context(), Query{User: "ann", Max: 100}); err != nil || len(changes.Items) != attempts/1000 {
		t.Errorf("found %d changes: %v", len(changes.Items), err)
	}
}

func TestFilesRotateWithinTheirShare(t *testing.T) {
	o := Options{File: filepath.Join(t.TempDir(), "audit.log"), FileBytes: MinFileBytes}
	kept, flooded := newFileSink(o, changes), newFileSink(o, denials)
	defer kept.close()
	defer flooded.close()
	if err := os.WriteFile(kept.path, []byte(`{"id":"partial`), 0o644); err != nil {
		t.Fatal(err)
	}
	const written = 1500
	for _, sink := range []*fileSink{kept, flooded} {
		var entries []entry
		for i := range written {
			entries = append(entries, encode(&audit.Record{ID: strconv.Itoa(i), Reason: strings.Repeat("x", 900+i%50)}))
		}
		if err := sink.write(t.Context(), entries); err != nil {
			t.Fatal(err)
		}
		var size int64
		files, _ := filepath.Glob(sink.path + ".[0-9]")
		for _, name := range append(files, sink.path) {
			info, err := os.Stat(name)
			if err != nil || info.Mode().Perm() != 0o600 {
				t.Fatalf("%s: %v, %v", name, info, err)
			}
			size += info.Size()
		}
		if len(files) < 2 || size > generations*sink.maxBytes {
			t.Errorf("%s: %d rotated files, %d bytes", sink.path, len(files), size)
		}
	}
	for sink, complete := range map[*fileSink]bool{kept: true, flooded: false} {
		s := &search{Query: Query{Max: written}}
		if err := sink.scan(t.Context(), s); err != nil || (len(s.found) == written) != complete || len(s.found) < 250 {
			t.Fatalf("%s: found %d records: %v", sink.path, len(s.found), err)
		}
		for i, r := range s.found {
			if r.ID != strconv.Itoa(written-1-i) {
				t.Fatalf("%s: result %d is record %s", sink.path, i, r.ID)
			}
		}
	}
}

// stalledSink never finishes a write.
type stalledSink struct{ *fileSink }

func (stalledSink) write(ctx context.Context, _ []entry) error { <-ctx.Done(); return ctx.Err() }

func TestStalledSinkDropsAndCountsRecords(t *testing.T) {
	out := &output{sink: stalledSink{new(fileSink)}, queue: make(chan *audit.Record, queueLength)}
	s := &Store{outputs: []*output{out}}
	go s.drain(t.Context(), out)
	for range 2 * queueLength {
		s.add(change("orders"))
	}
	if dropped := out.dropped.Load(); dropped < queueLength-batchLength || dropped > queueLength {
		t.Errorf("dropped %d records, want about %d", dropped, queueLength)
	}
}

func TestStreamIsSearchedAcrossRangesWithoutDuplicates(t *testing.T) {
	broker := fronttest.New(fronttest.RealTime())
	defer broker.Close()
	sink := newStreamSink(Options{Core: broker, StreamBytes: MinStreamBytes, Retention: time.Hour}, changes)
	const written = 2*scanRecords + 100
	now := time.Now()
	for first := 0; first < written; first += 100 {
		var entries []entry
		for i := max(first-10, 0); i < min(first+100, written); i++ { // with ten repeated records
			entries = append(entries, encode(&audit.Record{ID: strconv.Itoa(i), Time: now}))
		}
		if err := sink.write(t.Context(), entries); err != nil {
			t.Fatal(err)
		}
	}
	s := &search{Query: Query{Max: 2 * written}}
	if err := sink.scan(t.Context(), s); err != nil || len(s.found) != written {
		t.Errorf("found %d of %d records: %v", len(s.found), written, err)
	}
	if keep := broker.Streams().Lookup("audit/changes").Keep; keep.MsMax != 3_600_000 || keep.BytesMax > MinStreamBytes {
		t.Errorf("the stream's retention is %+v", keep)
	}
}

func TestUserFilterDistinguishesBackends(t *testing.T) {
	records := []audit.Record{{User: "ann"}, {User: "ANN"}, {User: "ANN", Backend: "ldap"}, {User: "ann", Backend: "http"},
		{User: "Ann", Operation: audit.Login}}
	for user, want := range map[string]string{"ann": "ann ldap:ANN http:ann Ann", "ldap:ann": "ldap:ANN", "http:ann": "http:ann",
		"http:ANN": "http:ann", "internal:ann": "ann"} {
		var got []string
		for _, r := range records {
			if (&Query{User: user}).matches(&r) {
				got = append(got, r.QualifiedUser())
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", user, got, want)
		}
	}
}

// failingSink reports each attempt to write.
type failingSink struct {
	sink
	attempts chan struct{}
}

func (f failingSink) write(context.Context, []entry) error {
	f.attempts <- struct{}{}
	return os.ErrPermission
}

func (failingSink) close() {}

func TestRecordWhoseWriteFailsCountsAsWaiting(t *testing.T) {
	attempts := make(chan struct{}, 1)
	out := &output{sink: failingSink{attempts: attempts}, queue: make(chan *audit.Record, 1)}
	out.queue <- new(change("q"))
	go (&Store{o: Options{Log: slog.New(slog.DiscardHandler)}}).drain(t.Context(), out)
	<-attempts
	if n := out.waiting(); n != 1 {
		t.Errorf("%d records are waiting, want 1", n)
	}
}

func TestSubscriptionsDoNotDisplaceChanges(t *testing.T) {
	log, s := open(t, Options{File: filepath.Join(t.TempDir(), "audit.log")})
	log.Add(change("orders"))
	text := strings.Repeat("x", 500)
	for _, outcome := range []audit.Outcome{audit.Success, audit.Failure} { // together more than the limit of all files
		for range queueLength / 2 {
			log.Add(audit.Record{User: "device", Protocol: "mqtt", Operation: "binding.create", Outcome: outcome, Reason: text,
				Details: map[string]string{"routing_key": text}})
		}
	}
	closeAndWait(s)
	if found, err := s.SearchFiles(t.Context(), Query{Max: 1}); err != nil || len(found.Items) != 1 || found.Items[0].User != "ann" || found.More {
		t.Errorf("got %+v, %v; want only the change", found, err)
	}
	for _, q := range []Query{{All: true}, {Protocol: "mqtt"}, {User: "device"}, {Text: "xxx"}} {
		q.Max = 1
		if found, err := s.SearchFiles(t.Context(), q); err != nil || !found.More {
			t.Errorf("%+v does not find the subscriptions: %v", q, err)
		}
	}
}

func TestQueueTakesTheLargestRequestButBoundsItsMemory(t *testing.T) {
	for _, c := range []struct{ nameBytes, dropped int }{{10, 0}, {4096, audit.MaxEffects - queueBytes/4096}} {
		out := &output{queue: make(chan *audit.Record, changes.queueLength())}
		s, r := &Store{outputs: []*output{out}}, change(strings.Repeat("x", c.nameBytes-len("ann")))
		for range audit.MaxEffects {
			s.add(r)
		}
		if got := out.dropped.Load(); got != uint64(c.dropped) {
			t.Errorf("dropped %d records of %d bytes, want %d", got, c.nameBytes, c.dropped)
		}
	}
}

// Release 0.7.0 has written the file in testdata. It stored the same JSON in the streams.
func TestRecordsOfAnEarlierReleaseAreSearchedAndExported(t *testing.T) {
	stored, err := os.ReadFile("testdata/release-0.7.0.log")
	if err != nil {
		t.Fatal(err)
	}
	broker := fronttest.New(fronttest.RealTime())
	defer broker.Close()
	o := Options{File: filepath.Join(t.TempDir(), "audit.log"), Core: broker, StreamBytes: MinStreamBytes, Retention: time.Hour}
	var entries []entry
	for line := range bytes.Lines(stored) {
		entries = append(entries, entry{time.Now(), bytes.TrimSpace(line)})
	}
	if err := cmp.Or(os.WriteFile(o.File, stored, 0o600), newStreamSink(o, changes).write(t.Context(), entries)); err != nil {
		t.Fatal(err)
	}
	_, s := open(t, o)
	defer closeAndWait(s)
	for q, want := range map[Query]string{
		{}:                              "node.drain queue.purge topic.create acl.delete acl.create user.set",
		{Operation: "queue.purge"}:      "queue.purge",
		{Operation: "acl"}:              "acl.delete acl.create",
		{Text: "PAYROLL"}:               "acl.create",
		{Protocol: "mqtt"}:              "binding.create queue.create",
		{Operation: "queue", All: true}: "queue.create queue.purge",
	} {
		q.Max = 100
		for _, kind := range []string{"file", "stream"} {
			var found, exported []string
			result, err := s.search(t.Context(), kind, q)
			for _, r := range result.Items {
				found = append(found, r.Operation)
			}
			for r, err := range s.export(t.Context(), kind, q) {
				if err != nil {
					t.Fatal(err)
				}
				exported = append(exported, r.Operation)
			}
			if err != nil || strings.Join(found, " ") != want || !slices.Equal(found, exported) {
				t.Errorf("%s, %+v: found %q and exported %q, want %q: %v", kind, q, found, exported, want, err)
			}
		}
	}
}

func TestFormerOperationNamesFindRenamedRecords(t *testing.T) {
	for former, r := range map[string]audit.Record{
		"queue.purge":   {Operation: "topic.purge"},
		"node.drain":    {Operation: "node.undrain"},
		"shovel.delete": audit.Change("parameter.delete", "s", "component", "shovel"),
		"topic.set":     {Operation: "topic.create", Protocol: "rocketmq"},
		"group.alter":   {Operation: "group.create", Protocol: "rocketmq"},
	} {
		kind, _, _ := strings.Cut(former, ".")
		for _, q := range []Query{{Operation: former}, {Operation: kind}, {Text: former}, {Operation: r.Operation}} {
			if !q.matches(&r) {
				t.Errorf("%+v does not find %s", q, r.Operation)
			}
		}
	}
	if (&Query{Operation: "topic.set"}).matches(&audit.Record{Operation: "topic.create", Protocol: "kafka"}) {
		t.Error("topic.set finds a Kafka request, which never had that name")
	}
}
