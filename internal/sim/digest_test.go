package sim

import (
	"fmt"
	"hash/crc32"
	"os"
	"reflect"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// TestMain writes one line for each simulated cluster to the file that SIM_DIGESTS specifies. Two versions of the code
// behave the same in the selected tests if they write the same file.
func TestMain(m *testing.M) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400) // worlds are small, and allocate much
	}
	path := os.Getenv("SIM_DIGESTS")
	if path == "" {
		os.Exit(m.Run())
	}
	var mu sync.Mutex
	var all []*digest
	testName := regexp.MustCompile(`(?s).*sim\.(Test\w+)`) // the outermost one
	newObserver = func(w *World) observer {
		d := &digest{name: fmt.Sprintf("seed %d", w.Seed)}
		if found := testName.FindSubmatch(debug.Stack()); found != nil {
			d.name = string(found[1]) + " " + d.name
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, d)
		return d
	}
	status := m.Run()
	var lines []string
	for _, d := range all {
		lines = append(lines, fmt.Sprintf("%s: %d steps, digest %016x\n", d.name, d.steps, d.sum))
	}
	slices.Sort(lines)
	if err := os.WriteFile(path, []byte(strings.Join(lines, "")), 0o644); err != nil {
		panic(err)
	}
	os.Exit(status)
}

// digest hashes the order and content of all actions in a cluster, and the results that callbacks receive.
type digest struct {
	name  string
	steps int
	sum   uint64
}

func (d *digest) stepped(n *Node, t *shard.Turn) {
	d.steps++
	d.sum = hashValue(mix(mix(d.sum, uint64(n.ID)), uint64(n.w.now)), reflect.ValueOf(t))
}

func (d *digest) asked(a request.Request) request.Request {
	observed := reflect.New(reflect.TypeOf(a).Elem())
	observed.Elem().Set(reflect.ValueOf(a).Elem())
	for _, field := range observed.Elem().Fields() {
		if field.Kind() != reflect.Func || field.IsNil() {
			continue
		}
		callback := reflect.ValueOf(field.Interface())
		field.Set(reflect.MakeFunc(field.Type(), func(args []reflect.Value) []reflect.Value {
			for _, arg := range args {
				d.sum = hashValue(d.sum, arg)
			}
			return callback.Call(args)
		}))
	}
	return observed.Interface().(request.Request)
}

// hashValue adds the exported contents of v to sum.
func hashValue(sum uint64, v reflect.Value) uint64 {
	switch v.Kind() {
	case reflect.Interface:
		if v.IsNil() {
			return mix(sum, 0)
		}
		switch x := v.Interface().(type) {
		case core.Holder, core.Appender, core.Settler: // these are the clients
			return mix(sum, 1)
		case error:
			return hashValue(mix(sum, uint64(core.KindOf(x))), reflect.ValueOf(x.Error()))
		}
		return hashValue(hashValue(sum, reflect.ValueOf(v.Elem().Type().String())), v.Elem())
	case reflect.Pointer:
		if v.IsNil() {
			return mix(sum, 0)
		}
		return hashValue(mix(sum, 1), v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanInterface() {
				sum = hashValue(sum, field)
			}
		}
	case reflect.Slice, reflect.Array:
		if sum = mix(sum, uint64(v.Len())); v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 {
			return mix(sum, uint64(crc32.ChecksumIEEE(v.Bytes())))
		}
		for i := range v.Len() {
			sum = hashValue(sum, v.Index(i))
		}
	case reflect.Map:
		for it := v.MapRange(); it.Next(); {
			sum += hashValue(hashValue(0, it.Key()), it.Value())
		}
	case reflect.String:
		return mix(sum, uint64(crc32.ChecksumIEEE([]byte(v.String()))))
	case reflect.Bool, reflect.Func:
		if v.IsZero() {
			return mix(sum, 0)
		}
		return mix(sum, 1)
	default:
		return mix(sum, ofNumber(v))
	}
	return sum
}

func TestDigestCoversTheOrderAndContentOfActions(t *testing.T) {
	send := func(to core.NodeID, data byte) shard.Send {
		return shard.Send{To: to, Msg: &core.Replicate{Entries: []core.Entry{{Data: []byte{data}}}}}
	}
	sums := map[uint64]bool{}
	for _, sends := range [][]shard.Send{
		{send(1, 0), send(2, 0)}, {send(1, 0), send(2, 0)}, {send(2, 0), send(1, 0)}, {send(1, 0), send(2, 1)},
	} {
		sums[hashValue(0, reflect.ValueOf(&shard.Turn{Sends: sends}))] = true
	}
	if len(sums) != 3 {
		t.Errorf("three different turns have %d digests", len(sums))
	}
}
