package sharing

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
)

// Protocol is one of those whose clients may have logs in common.
type Protocol = interop.Protocol

// check says why a name cannot be a protocol's.
func check(p Protocol, name string) error {
	i := interop.Find(p)
	why := ""
	switch {
	case i == nil:
		why = fmt.Sprintf("unknown protocol %q (use %s)", string(p), interop.Words(interop.Names(), "or"))
	case !i.Names.MatchString(name):
		why = fmt.Sprintf("%q is not a valid %s name (%s); choose another name with --with %s=NAME", name, p,
			i.Allowed, p)
	case i.Own.MatchString(name):
		why = fmt.Sprintf("the name %q is reserved in %s", name, p)
	}
	if why == "" {
		return nil
	}
	return &core.Error{Op: "share", Name: name, Kind: core.Invalid, Detail: why}
}

// has says whether a stream is one of an object's logs.
func has(i *interop.Idiom, name, stream string) bool {
	rest, ok := strings.CutPrefix(stream, i.Logs)
	if ok {
		rest, ok = strings.CutPrefix(rest, name)
	}
	return ok && i.Single == (rest == "") && (rest == "" || rest[0] == '/')
}

// logs gives the logs of an object, in the order of their numbers. None of a queue: its
// messages go to who takes them first.
func logs(p Protocol, c front.Core, name string) (all []*core.Stream) {
	i := interop.Find(p)
	if i == nil { // a release that speaks it has shared something
		return nil
	}
	for _, s := range c.Streams().List(i.Logs + name) {
		if s.Queue == nil && has(i, name, s.Name) {
			all = append(all, s)
		}
	}
	slices.SortStableFunc(all, func(a, b *core.Stream) int {
		x, i := numbered(a.Name)
		y, j := numbered(b.Name)
		return cmp.Or(cmp.Compare(x, y), cmp.Compare(i, j))
	})
	return all
}

// numbered takes the number off the end of a stream's name.
func numbered(name string) (rest string, n int) {
	at := strings.LastIndexByte(name, '/')
	n, err := strconv.Atoi(name[at+1:])
	if err != nil {
		return name, 0
	}
	return name[:at], n
}
