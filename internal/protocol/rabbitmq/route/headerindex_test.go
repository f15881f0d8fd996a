package route

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/protocol/rabbitmq/wire"
)

// headersMatch is the rule for one binding, without an index.
func headersMatch(args, headers wire.Table) bool {
	kind, _, _ := MatchKindOf(args)
	needsAny, withX := kind == MatchAny || kind == MatchAnyWithX, kind == MatchAllWithX || kind == MatchAnyWithX
	for name, want, rest, ok := args.Next(); ok; name, want, rest, ok = rest.Next() {
		if !withX && bytes.HasPrefix(name, []byte("x-")) || string(name) == "x-match" {
			continue
		}
		got, present := headers.Get(string(name))
		if matches := present && (want.Type == wire.TypeVoid || Same(want, got)); matches == needsAny {
			return needsAny
		}
	}
	return !needsAny
}

func TestHeaderIndexFindsExactlyTheMatchingBindings(t *testing.T) {
	one := []byte{0, 0, 0, 0, 0, 0, 0, 1}
	values := rapid.SampledFrom([]wire.Value{{Type: wire.TypeVoid}, {Type: wire.TypeString}, {Type: wire.TypeString, Raw: one},
		{Type: wire.TypeBytes, Raw: one}, {Type: wire.TypeInt64, Raw: one}, {Type: wire.TypeInt8, Raw: one[7:]},
		{Type: wire.TypeDouble, Raw: one}})
	tables := rapid.Custom(func(t *rapid.T) (table wire.Table) {
		for _, name := range rapid.SliceOfN(rapid.SampledFrom([]string{"a", "aS", "b", "x-c"}), 0, 4).Draw(t, "names") {
			table = table.Put(name, values.Draw(t, "value"))
		}
		if match := rapid.SampledFrom([]string{"", "all", "any", "all-with-x", "any-with-x"}).Draw(t, "x-match"); match != "" {
			table = table.PutString("x-match", match)
		}
		return table
	})
	rapid.Check(t, func(t *rapid.T) {
		var index headerIndex[int]
		var scratch Scratch
		bound := map[int]wire.Table{}
		for i := range 30 {
			bound[i] = tables.Draw(t, "arguments")
			index.add(bound[i], i)
			old := rapid.IntRange(0, 2*i).Draw(t, "unbind")
			if args, ok := bound[old]; ok {
				index.remove(args, old)
				delete(bound, old)
			}
			headers := tables.Draw(t, "headers")
			want := slices.DeleteFunc(slices.Sorted(maps.Keys(bound)), func(d int) bool { return !headersMatch(bound[d], headers) })
			got := index.match(headers, &scratch, nil)
			if slices.Sort(got); !slices.Equal(slices.Compact(got), want) {
				t.Fatalf("headers %q match the bindings %v, want %v", headers, got, want)
			}
		}
		for d, args := range bound {
			index.remove(args, d)
		}
		if left := len(index.conditions) + len(index.edges) + index.root.children + len(index.root.ends.Items); left > 0 {
			t.Fatalf("the index is not empty after all bindings were removed: %+v", index)
		}
	})
}

func TestRepeatedHeaderIsCheckedOnce(t *testing.T) {
	var index headerIndex[int]
	var scratch Scratch
	header := wire.Table(nil).PutString("a", "1")
	index.add(header, 7)
	got := index.match(bytes.Repeat(header, 100), &scratch, nil)
	if !slices.Equal(got, []int{7}) || len(scratch.checked) != 1 {
		t.Errorf("matched %v with %d searches of the table, want [7] with 1", got, len(scratch.checked))
	}
}
