package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/service/messages"
)

func TestTopicReadShowsTheNewestReadableMessages(t *testing.T) {
	p := startOn(t, "127.0.143.1")
	plain, transactional := kafkaClient(t, p), kafkaClient(t, p, kgo.TransactionalID("import"))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	produce := func(k *kgo.Client, prefix string) {
		t.Helper()
		var records []*kgo.Record
		for i := range 30 {
			records = append(records, kgo.StringRecord(fmt.Sprint(prefix, i)))
		}
		must(k.ProduceSync(t.Context(), records...).FirstErr())
	}
	// expect waits, because markers are written after the producer has its answer.
	expect := func(want string, args ...string) {
		t.Helper()
		got := ""
		for end := time.Now().Add(scriptMax); got != want; time.Sleep(20 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("topic read %v: got %q, want %q", args, got, want)
			}
			out, err := p.command(append([]string{"topic", "read", "clicks", "--json", "--count", "3"}, args...)...)
			must(err)
			var b messages.Browsed
			must(json.Unmarshal([]byte(out), &b))
			got = ""
			for _, m := range b.Items {
				got += *m.Body + " "
			}
			got += fmt.Sprint("next ", b.Next, " open ", b.OpenTransactions)
		}
	}
	produce(plain, "a")
	must(transactional.BeginTransaction())
	produce(transactional, "aborted")
	must(transactional.EndTransaction(t.Context(), kgo.TryAbort))
	expect("a27 a28 a29 next 30 open []")

	must(transactional.BeginTransaction())
	produce(transactional, "b")
	produce(plain, "c")
	expect("a27 a28 a29 next 30 open [{0 61 121}]")
	expect("next 61 open [{0 61 121}]", "--from", "30") // the next page must not skip the transaction
	const warning = "partition 0 has an open transaction; offsets 61 to 120 are not shown until it ends"
	if out, err := p.command("topic", "read", "clicks"); err != nil || !strings.Contains(out, warning) {
		t.Errorf("topic read does not warn about the transaction: %v: %s", err, out)
	}

	must(transactional.EndTransaction(t.Context(), kgo.TryCommit))
	expect("c27 c28 c29 next 121 open []")
	expect("b0 b1 b2 next 64 open []", "--from", "61")
}
