package sim

import (
	"hash/maphash"
	"math"
	"reflect"
	"strings"
	"unsafe"

	"trine/internal/core/shard"
)

var fingerprintSeed = maphash.MakeSeed()

// fingerprintAround returns a hash of all state that a data shard's step must not change: that of the node and of the
// other shards. Replicas are not included, because the shard itself asserts that it changes only its own.
// Each component calls its part of a replica Replica.
func fingerprintAround(sh *shard.Shard) uint64 {
	f := fingerprint{seen: map[pointee]bool{}}
	self := reflect.ValueOf(sh)
	for _, own := range []reflect.Value{self, self.Elem().FieldByName("loop")} {
		f.seen[pointee{own.UnsafePointer(), own.Type()}] = true
	}
	f.of(self.Elem().FieldByName("nodeState"))
	return f.total
}

type fingerprint struct {
	seen  map[pointee]bool
	total uint64
}

type pointee struct {
	at unsafe.Pointer
	of reflect.Type
}

func mix(a, b uint64) uint64 { return ((a<<5 | a>>59) ^ b) * 0x9e3779b97f4a7c15 }

func (f *fingerprint) of(v reflect.Value) (sum uint64) {
	switch v.Kind() {
	case reflect.Pointer:
		return f.ofPointer(v)
	case reflect.Struct:
		for i := range v.NumField() {
			sum = mix(sum, f.of(v.Field(i)))
		}
	case reflect.Slice, reflect.Array:
		sum = uint64(v.Len())
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			sum = mix(sum, f.of(v.Index(i)))
		}
	case reflect.Map:
		for it := v.MapRange(); it.Next(); {
			sum += mix(f.of(it.Key()), f.of(it.Value()))
		}
	case reflect.Interface, reflect.Func: // except for components, they refer to callers, which are outside of the shard
		if !v.IsNil() && v.Kind() == reflect.Interface && strings.Contains(v.Type().PkgPath(), "core/shard/") {
			return f.of(v.Elem())
		} else if !v.IsNil() {
			sum = 1
		}
	case reflect.String:
		return maphash.String(fingerprintSeed, v.String())
	case reflect.Bool:
		if v.Bool() {
			sum = 1
		}
	default:
		return ofNumber(v)
	}
	return sum
}

// ofPointer returns only the address. What it points to is added to f.total, once, so that the order of visits, which
// differs between iterations over a map, does not matter.
func (f *fingerprint) ofPointer(v reflect.Value) uint64 {
	p := pointee{v.UnsafePointer(), v.Type()}
	address := uint64(uintptr(p.at))
	if name := v.Type().Elem().Name(); !v.IsNil() && !f.seen[p] && name != "copyOf" && name != "Replica" {
		f.seen[p] = true
		contents := f.of(v.Elem())
		f.total += mix(address, contents)
	}
	return address
}

func ofNumber(v reflect.Value) uint64 {
	switch {
	case v.CanInt():
		return uint64(v.Int())
	case v.CanUint():
		return v.Uint()
	}
	return math.Float64bits(v.Float())
}
