package backup

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
)

func TestAppendQueueJoinsRunsWithinItsLimits(t *testing.T) {
	type row struct {
		runs    string // a letter for each run; upper case is from a second producer, and ! fails
		units   int    // the size of a run, and the capacity, in runBytesMin
		room    int
		offsets core.Offset
		appends string
		added   string // the second at which each add returned; an append takes one
	}
	inVirtualTime(t, map[string]row{
		"all at once":    {"abcd", 0, 100, 1, "[a bcd]", "[0 0 0 0]"},
		"half the room":  {"abcdef", 2, 8, 1, "[a bc de f]", "[0 0 0 0 1 2]"},
		"small runs":     {"abcd", 0, 2, 1, "[a b c d]", "[0 0 1 2]"},
		"many offsets":   {"abcde", 0, 100, spanMost / 2, "[a bc de]", "[0 0 0 0 0]"},
		"two producers":  {"abCDEf", 0, 100, 1, "[a b C DE f]", "[0 0 0 0 0 0]"},
		"exactly enough": {"ab", 2, 2, 1, "[a b]", "[0 1]"},
		"too large":      {"ab", 3, 2, 1, "[a b]", "[1 2]"},
		"failure":        {"a!cd", 0, 2, 1, "[a !]", "[0 0 1 -2]"},
		"large failure":  {"!", 3, 2, 1, "[!]", "[-1]"},
	}, func(t *testing.T, row row) {
		var appends []string
		q := newAppendQueue(row.room*runBytesMin, func(_ context.Context, _ string, as []core.Append) error {
			if len(as) == 0 {
				return nil
			}
			time.Sleep(time.Second)
			text := ""
			for _, a := range as {
				text += string(a.Batch[:1])
			}
			if appends = append(appends, text); text == "!" {
				return errRefused
			}
			return nil
		})
		st, buffer, began := &staged{begun: map[int64]bool{}}, make([]byte, max(row.units*runBytesMin, 1)), time.Now()
		var added []int
		for _, letter := range []byte(row.runs) {
			buffer[0] = letter
			next := run{appends: []core.Append{{Batch: buffer}}, offsets: row.offsets}
			if letter >= 'A' && letter <= 'Z' {
				next.producer = 1
			}
			sign := map[bool]int{true: 1, false: -1}[q.add(t.Context(), st, next) == nil]
			added = append(added, sign*int(time.Since(began).Seconds()))
			synctest.Wait()
		}
		expect(t, "failed", q.flush() != nil, strings.Contains(row.runs, "!"))
		expect(t, "appends", fmt.Sprint(appends, added, q.bytes), row.appends+" "+row.added+" 0")
	})
}

func TestAppendQueueKeepsItsFirstFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newAppendQueue(1<<20, func(_ context.Context, stream string, _ []core.Append) error {
			time.Sleep(time.Duration(len(stream)))
			return map[string]error{"a": errRefused}[stream]
		})
		for _, name := range []string{"a", "slower"} {
			expect(t, name, q.add(t.Context(), &staged{to: name, begun: map[int64]bool{}}, run{appends: make([]core.Append, 1)}), nil)
		}
		expect(t, "error", q.flush(), errRefused)
	})
}

func TestSmallBatchesFillTheAppendQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newAppendQueue(1<<20, func(context.Context, string, []core.Append) error {
			time.Sleep(time.Second)
			return nil
		})
		began := time.Now()
		expect(t, "error", q.add(t.Context(), &staged{begun: map[int64]bool{}}, run{appends: make([]core.Append, 10_000)}), nil)
		expect(t, "waited for the appends", time.Since(began) > 0, true)
		expect(t, "error", q.flush(), nil)
	})
}
