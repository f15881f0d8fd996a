package catchup

import (
	"fmt"
	"reflect"
	"testing"

	"trine/internal/core"
)

const (
	us  = core.Microsecond
	ms  = core.Millisecond
	kib = 1 << 10
	mib = 1 << 20

	t0 = core.Hour // when tests begin
)

// entry returns an entry whose Size is size, and whose data depends on the index and the position.
func entry(index core.Index, size int) core.Entry {
	data := make([]byte, size-core.EntryOverhead)
	for i := 0; i < len(data); i += 61 {
		data[i] = byte(int(index) + i)
	}
	return core.Entry{Index: index, Epoch: 1 + core.Epoch(index/10), Data: data}
}

func entries(from, to core.Index, size int) (list []core.Entry) {
	for i := from; i <= to; i++ {
		list = append(list, entry(i, size))
	}
	return list
}

// piece returns consecutive entries as the result of a read, or as a piece.
func piece(from, to core.Index, size int) *core.Filled {
	return &core.Filled{Entries: entries(from, to, size), Next: to + 1}
}

// sent returns the messages of one type.
func sent[M core.Message](a Actions) (list []M) {
	for _, s := range a.Sends {
		if m, ok := s.Message.(M); ok {
			list = append(list, m)
		}
	}
	return list
}

func only[T any](t *testing.T, what string, list []T) T {
	t.Helper()
	if len(list) != 1 {
		t.Fatalf("got %d %s, want 1", len(list), what)
	}
	return list[0]
}

func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %.300s, want %.300s", what, fmt.Sprintf("%+v", got), fmt.Sprintf("%+v", want))
	}
}
