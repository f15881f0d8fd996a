package messages

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/service/bulk"
)

// appendBatch stores records as one batch, as a Kafka producer would.
func appendBatch(tb testing.TB, log front.Log, id core.StreamID, codec record.Codec, records []core.Record) {
	tb.Helper()
	var b record.Builder
	b.Reset(0, 0, 1)
	for i := range records {
		b.Add(&records[i])
	}
	batch, err := record.Recompress(b.Finish(), codec)
	if err == nil {
		_, err = front.Await(tb.Context(), func(done func(core.Appended, error)) {
			log.Append([]core.Append{{Stream: id, Batch: batch, To: appender(done)}})
		})
	}
	if err != nil {
		tb.Fatal(err)
	}
}

// searchAll follows the cursor to the end. It returns all matches, and the last result.
func searchAll(tb testing.TB, s *Browser, o *bulk.Target, q Query) (all []Message, last *SearchResult) {
	tb.Helper()
	for range 10_000 {
		r, err := s.Search(tb.Context(), o, &q)
		if err != nil {
			tb.Fatal(err)
		}
		if len(r.Items) > q.Max || last != nil && (r.Scanned < last.Scanned || r.Total != last.Total) {
			tb.Fatalf("got %d items and progress %d of %d after %+v", len(r.Items), r.Scanned, r.Total, last)
		}
		if all, last, q.Cursor = append(all, r.Items...), r, r.Cursor; r.Cursor == "" {
			return all, last
		}
	}
	tb.Fatal("the search does not end")
	return nil, nil
}

func timestamps(messages []Message) (all []int64) {
	for _, m := range messages {
		all = append(all, m.At)
	}
	return all
}

func TestSearchReturnsEachMatchOnceInOrder(t *testing.T) {
	const messages, partitions = 600, 6
	s := newShop(t)
	for p := range partitions { // message n has the timestamp n, and is in partition n%6 at offset n/6
		var records []core.Record
		for n := p; n < messages; n += partitions {
			records = append(records, core.Record{Stamp: core.Stamp(n), Key: fmt.Append(nil, "k", n%50),
				Value: fmt.Appendf(nil, "Order <%d> für", n), Headers: []core.Header{{Key: fmt.Sprint("H", n%2), Value: fmt.Append(nil, n%7)}}})
		}
		st := s.define(fmt.Sprint("kafka/orders/", p), nil)
		for batch := range slices.Chunk(records, 1+7*p) {
			appendBatch(t, s.Log(), st.ID, record.Codec(p%5), batch)
		}
	}
	o := s.target("kafka/orders/")
	for name, c := range map[string]struct {
		query   Query
		matches func(n int64) bool
	}{
		"all":          {Query{}, func(int64) bool { return true }},
		"whole key":    {Query{Key: new("k1")}, func(n int64) bool { return n%50 == 1 }},
		"text":         {Query{Text: "ORDER <317>"}, func(n int64) bool { return n == 317 }},
		"unicode text": {Query{Text: "99> FÜR"}, func(n int64) bool { return n%100 == 99 }},
		"no match":     {Query{Text: "k1"}, func(int64) bool { return false }},
		"header name":  {Query{Headers: []HeaderQuery{{Name: "h1"}}}, func(n int64) bool { return n%2 == 1 }},
		"header value": {Query{Headers: []HeaderQuery{{"H0", new("3")}}, Text: "0>"}, func(n int64) bool { return n%10 == 0 && n%7 == 3 }},
		"offsets": {Query{Partition: new(4), FromOffset: 10, ToOffset: new(core.Offset(40))},
			func(n int64) bool { return n%6 == 4 && n/6 >= 10 && n/6 <= 40 }},
		"times":  {Query{Since: new(core.Stamp(100)), Until: new(core.Stamp(130))}, func(n int64) bool { return n >= 100 && n <= 130 }},
		"future": {Query{Since: new(core.Stamp(9999))}, func(int64) bool { return false }},
	} {
		var want []int64
		for n := range int64(messages) {
			if c.matches(n) {
				want = append(want, n)
			}
		}
		for _, order := range []string{"oldest", "newest"} {
			c.query.Order, c.query.Max = order, 17
			got, last := searchAll(t, s.browser, o, c.query)
			if !slices.Equal(timestamps(got), want) || last.Scanned != last.Total {
				t.Errorf("%s, %s first: got %v, want %v; scanned %d of %d", name, order, timestamps(got), want, last.Scanned, last.Total)
			}
			slices.Reverse(want)
		}
	}
}

func TestSearchFindsTimestampsThatAreOutOfOrder(t *testing.T) {
	s := newShop(t)
	s.publish(s.define("kafka/t/0", nil), core.Record{Stamp: 900}, core.Record{Stamp: 5}, core.Record{Stamp: 20})
	got, _ := searchAll(t, s.browser, s.target("kafka/t/"), Query{Since: new(core.Stamp(10)), Until: new(core.Stamp(30))})
	if !slices.Equal(timestamps(got), []int64{20}) {
		t.Errorf("got %v", timestamps(got))
	}
}

func TestSearchBoundsResponsesOfLargeMessages(t *testing.T) {
	s := newShop(t)
	st, body := s.define("kafka/t/0", nil), bytes.Repeat([]byte("x"), 512<<10)
	for i := range 100 {
		appendBatch(t, s.Log(), st.ID, record.LZ4, []core.Record{{Stamp: core.Stamp(i), Value: body}})
	}
	o := s.target("kafka/t/")
	for _, order := range []string{"oldest", "newest"} {
		q := Query{Order: order, Max: 500}
		if r, err := s.browser.Search(t.Context(), o, &q); err != nil || len(r.Items) > browseBytesMax/bodyShownMax || r.Cursor == "" {
			t.Fatalf("%s first: got %d items, %v", order, len(r.Items), err)
		}
		got, _ := searchAll(t, s.browser, o, q)
		if times := timestamps(got); len(slices.Compact(times)) != 100 || len(got) != 100 {
			t.Errorf("%s first: got %v", order, times)
		}
	}
}

func TestSearchLeavesAQueueUnchanged(t *testing.T) {
	s := newShop(t)
	q := s.define("amqp/q/%2F/q", &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1})
	for i := range 4 {
		s.publish(q, core.Record{Stamp: core.Stamp(i), Value: []byte("x")})
	}
	s.Queue().Attach(core.Attach{Stream: q.ID, Consumer: 1, Messages: 2}, hands{}, func(error) {})
	s.Idle()
	s.Queue().Settle([]core.Settle{{Stream: q.ID, Consumer: 1, Verdicts: []core.Verdict{{From: 1, To: 1, Outcome: core.Accept}}}})
	s.Idle()
	for want, query := range map[string]Query{
		"0 unacked 2 waiting 3 waiting ":           {Text: "x", Max: 1},
		"3 waiting 2 waiting 1 settled 0 unacked ": {Order: "newest", Settled: true},
	} {
		found, _ := searchAll(t, s.browser, s.target("amqp/q/%2F/q"), query)
		got := ""
		for _, m := range found {
			got += fmt.Sprintf("%d %s ", m.Offset, m.State)
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	i, err := front.Await(t.Context(), func(done func(core.QueueInfo, error)) { s.Queue().Inspect(q.ID, done) })
	if err != nil || i.Ready != 2 || i.Lent != 1 {
		t.Errorf("%d ready and %d unacknowledged messages after the search, %v", i.Ready, i.Lent, err)
	}
}

func TestSearchAfterAnEndReturnsOnlyNewMessages(t *testing.T) {
	s := newShop(t)
	a, b := s.define("kafka/t/0", nil), s.define("kafka/t/1", nil)
	o, q, down := s.target("kafka/t/"), Query{Order: "newest"}, false
	s.Fail(func(verb, name string) error {
		if verb == "read" && down && name == b.Name {
			return &core.Error{Op: verb, Name: name, Kind: core.NoLeader}
		}
		return nil
	})
	expect := func(want string) {
		t.Helper()
		r, err := s.browser.Search(t.Context(), o, &q)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(timestamps(r.Items), " missing ", r.Missing, " removed ", r.Removed); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		q.After = r.End
	}
	s.publish(b, core.Record{Stamp: 1})
	expect("[1] missing [] removed 0")
	expect("[] missing [] removed 0")
	s.publish(a, core.Record{Stamp: 2})
	s.publish(b, core.Record{Stamp: 3})
	down = true
	expect("[2] missing [1] removed 0")
	down = false
	s.publish(a, core.Record{Stamp: 4}, core.Record{Stamp: 5})
	s.Log().Trim(core.Trim{Stream: a.ID, Before: 2}, func(core.Offset, error) {})
	s.Idle()
	expect("[5 3] missing [] removed 1")
}

func TestSearchRefusesInvalidQueriesAndForeignCursors(t *testing.T) {
	s := newShop(t)
	s.define("kafka/t/0", nil)
	foreign := encodeRanges([]searchRange{{Stream: s.define("kafka/secret/0", nil).ID, To: 9}})
	for want, q := range map[string]Query{
		"between 1 and 500": {Max: 501}, "oldest or newest": {Order: "up"}, "valid offset": {FromOffset: -1},
		"less than from_offset": {FromOffset: 2, ToOffset: new(core.Offset(1))}, "requires a name": {Headers: []HeaderQuery{{}}},
		"longer than 1024": {Text: strings.Repeat("x", 1025)}, "no such partition": {Partition: new(1)},
		"earlier response": {Cursor: "?"}, "cursor refers to": {Cursor: foreign}, "after refers to": {After: foreign},
	} {
		if _, err := s.browser.Search(t.Context(), s.target("kafka/t/"), &q); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestSearchStopsWhenCanceledAndWaitsForAFreeSlot(t *testing.T) {
	s := newShop(t)
	s.publish(s.define("kafka/t/0", nil), core.Record{Stamp: 1})
	o := s.target("kafka/t/")
	ctx, cancel := context.WithCancel(t.Context())
	s.Fail(func(string, string) error { cancel(); return nil })
	if _, err := s.browser.Search(ctx, o, &Query{}); !errors.Is(err, context.Canceled) || len(s.browser.searches) != 0 {
		t.Errorf("got %v with %d searches running", err, len(s.browser.searches))
	}
	for range searchesMax {
		s.browser.searches <- struct{}{}
	}
	if _, err := s.browser.Search(t.Context(), o, &Query{}); core.KindOf(err) != core.Unavailable {
		t.Errorf("got %v while all slots are taken", err)
	}
}

func TestLowerASCIIChangesOnlyCapitalLetters(t *testing.T) {
	for c := range 256 {
		got, want := bytes.Repeat([]byte{byte(c)}, 11), byte(c)
		if 'A' <= c && c <= 'Z' {
			want += 'a' - 'A'
		}
		if lowerASCII(got); bytes.Count(got, []byte{want}) != len(got) {
			t.Errorf("%#x becomes %x", c, got)
		}
	}
}

// BenchmarkSearchMillion finds one message among a million of 200 bytes, in six partitions.
func BenchmarkSearchMillion(b *testing.B) {
	for _, codec := range []record.Codec{record.None, record.Gzip, record.Zstd} {
		b.Run(codec.String(), func(b *testing.B) {
			broker := fronttest.New()
			defer broker.Close()
			browser := NewBrowser(broker, nil, "")
			for p := range 6 {
				broker.Streams().Define(core.Definition{Name: fmt.Sprint("kafka/t/", p), Policy: core.Single(core.FlushLazy)}, func(*core.Stream, error) {})
			}
			broker.Idle()
			streams, records := broker.Streams().List("kafka/t/"), make([]core.Record, 500)
			for n := 0; n < 1_000_000; n += len(records) {
				for i := range records {
					records[i] = core.Record{Stamp: core.Stamp(n + i), Key: fmt.Append(nil, "customer-", n+i),
						Value: fmt.Appendf(nil, `{"order":"A-%07d","note":"%s"}`, n+i, strings.Repeat("Leave at the door. ", 9))}
				}
				appendBatch(b, broker.Log(), streams[n/len(records)%6].ID, codec, records)
			}
			for _, order := range []string{"oldest", "newest"} {
				b.Run(order, func(b *testing.B) {
					for b.Loop() {
						if got, _ := searchAll(b, browser, targetOf(streams), Query{Text: "a-0500000", Order: order}); len(got) != 1 {
							b.Fatalf("got %d matches", len(got))
						}
					}
				})
			}
		})
	}
}
