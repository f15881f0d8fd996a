package filter

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"

	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/wire"
)

// symbolMap returns a map of alternating symbol keys and values.
func symbolMap(entries ...any) (m encoding.Map) {
	for i := 0; i < len(entries); i += 2 {
		m = append(m, encoding.Pair{Key: encoding.Symbol(entries[i].(string)), Value: entries[i+1]})
	}
	return m
}

func properties(entries ...any) any {
	return described(encoding.PropertiesFilter, symbolMap(entries...))
}
func application(m any) any { return described(encoding.ApplicationPropertiesFilter, m) }

func rabbitMQ(name string, v any) any {
	return encoding.Described{Descriptor: encoding.Symbol("rabbitmq:stream-" + name), Value: v}
}

func TestPropertyFiltersSelectMessages(t *testing.T) {
	type entries = map[string]any
	tooMany := entries{}
	for i := range maxFilterEntries + 1 {
		tooMany[fmt.Sprint(i)] = i
	}
	for want, filters := range map[string][]any{
		"match": {properties("subject", "order.new", "group-sequence", uint32(3)), properties("subject", "&p:order"),
			properties("subject", "&s:.new"), properties("group-id", "&&g"), properties("user-id", []byte("guest")),
			properties("message-id", uint64(math.MaxUint64)), properties("correlation-id", encoding.UUID{15: 0xab}),
			properties("creation-time", encoding.Timestamp(999_000)), application(entries{"n": 10.0, "yes": true}),
			application(entries{"s": nil}), application(entries{"s": "&s:1%"})},
		"no match": {properties("subject", "order"), properties("subject", "&s:order"), properties("reply-to", "&p:"),
			properties("subject", "order.new", "to", "q"), application(entries{"missing": nil}),
			application(entries{"n": "10"}), application(entries{"n": "&p:1"}), application(entries{"s": "&p:gr_"})},
		"ignored": {properties(), properties("color", "red"), properties("subject", 1), properties("subject", nil),
			properties("subject", "&x"), application(symbolMap("n", 10)), application([]any{"n", 10}),
			application(tooMany), described(encoding.PropertiesFilter, entries{"subject": "order.new"}),
			described(encoding.SQLFilter, "TRUE"), described(0x999, 1), "plain", rabbitMQ("offset-spec", -1),
			rabbitMQ("filter", 1), rabbitMQ("match-unfiltered", "true")},
	} {
		for _, filter := range filters {
			filterSet := encode(t, symbolMap("key", filter))
			s := Parse(filterSet)
			confirmed := bytes.Equal(s.Effective, filterSet)
			clear(filterSet)
			got := "no match"
			if match(s.Expression, sampleMessage(t)) {
				got = "match"
			}
			if s.Ignored != nil && s.Effective == nil && s.Expression == nil {
				got = "ignored"
			}
			if got != want || confirmed == (want == "ignored") {
				t.Errorf("%v: got %s (confirmed: %t, error: %v), want %s", filter, got, confirmed, s.Ignored, want)
			}
		}
	}
}

func TestLastOfConflictingFiltersApplies(t *testing.T) {
	sql, subject := described(encoding.SQLFilter, "n = 10"), properties("subject", "order.new")
	never := properties("subject", "other")
	for _, c := range []struct {
		filters encoding.Map
		kept    int
	}{
		{symbolMap("sql-filter", sql, "p", never), 1},
		{symbolMap("p", subject, "sql-filter", described(encoding.SQLFilter, "FALSE")), 1},
		{symbolMap("p", subject, "a", application(map[string]any{"n": 10}), "q", never), 2},
		{symbolMap("o", rabbitMQ("offset-spec", 1), "again", rabbitMQ("offset-spec", 2)), 1},
	} {
		reversed := slices.Clone(c.filters)
		slices.Reverse(reversed)
		s := Parse(encode(t, reversed))
		if !bytes.Equal(s.Effective, encode(t, c.filters[:c.kept])) || !match(s.Expression, sampleMessage(t)) {
			t.Errorf("%v: the last %d filters are not the ones in force", reversed, c.kept)
		}
	}
}

func TestStreamFiltersBecomeConsumerArguments(t *testing.T) {
	s := Parse(encode(t, symbolMap("u", rabbitMQ("match-unfiltered", true),
		"f", rabbitMQ("filter", []any{"a", 1, "b"}), "o", rabbitMQ("offset-spec", encoding.Timestamp(5999)))))
	want := wire.Table{}.PutTime("x-stream-offset", 5).
		PutArray("x-stream-filter", wire.Array{}.PutString("a").PutString("b")).
		PutBool("x-stream-match-unfiltered", true)
	if !bytes.Equal(s.Arguments, want) {
		t.Errorf("got %v, want %v", s.Arguments.Any(), want.Any())
	}
}

func TestFieldsOfOneMessageDoNotAffectTheNext(t *testing.T) {
	e, err := compileSQL("n IS NULL AND p.subject IS NULL AND h.priority = 4")
	if err != nil || match(e, sampleMessage(t)) || !match(e, []byte("not AMQP")) {
		t.Errorf("wrong result or error %v", err)
	}
}

func FuzzFilterSet(f *testing.F) {
	f.Add(encode(f, symbolMap("p", properties("subject", "&p:o"), "a", application(map[string]any{"n": 10}),
		"o", rabbitMQ("offset-spec", "first"), "f", rabbitMQ("filter", []any{"a"}))), sampleMessage(f))
	f.Add(encode(f, symbolMap("sql-filter", described(encoding.SQLFilter, "n > 1"))), sampleMessage(f))
	f.Fuzz(func(t *testing.T, filterSet, message []byte) {
		s := Parse(filterSet)
		again := Parse(s.Effective)
		if again.Ignored != nil || len(again.Effective) != len(s.Effective) || s.Arguments.Check() != nil ||
			match(again.Expression, message) != match(s.Expression, message) {
			t.Errorf("the confirmed filters are not the ones in force: %v", again.Ignored)
		}
	})
}
