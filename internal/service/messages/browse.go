package messages

import (
	"cmp"
	"context"
	"encoding/base64"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/service/bulk"
	"trine/internal/service/httpjson"
)

// How much one answer has: messages, bytes of a body, and of all together. More follows behind next.
const (
	browseMax      = 500
	bodyShownMax   = 64 << 10
	browseBytesMax = 4 << 20
	readBytes      = 1 << 20
)

// Message is a message as operators are shown it. What is no text stands in base64.
type Message struct {
	Partition  int            `json:"partition"`
	Offset     core.Offset    `json:"offset"`
	At         int64          `json:"at"` // ms since 1970
	Key        *string        `json:"key,omitempty"`
	KeyBase64  string         `json:"key_base64,omitempty"`
	Headers    map[string]any `json:"headers,omitempty"`    // its sender's
	Properties map[string]any `json:"properties,omitempty"` // what its protocol says of it beside
	Body       *string        `json:"body,omitempty"`       // neither: the record deletes its key
	BodyBase64 string         `json:"body_base64,omitempty"`
	Bytes      int            `json:"bytes"` // of the whole body
	Cut        bool           `json:"cut,omitempty"`
	State      string         `json:"state,omitempty"` // of a queue's: waiting, unacked or settled
}

// Browsed are messages in the order of their times. Next is the from of those behind them.
type Browsed struct {
	Items   []Message `json:"items"`
	Next    string    `json:"next"`
	Missing []int     `json:"missing,omitempty"` // partitions that cannot be read now
	// OpenTransactions lists the partitions whose newest records cannot be shown yet.
	OpenTransactions []OpenTransaction `json:"open_transactions,omitempty"`
}

// OpenTransaction is the oldest open transaction of a partition. No record from Offset on is readable until it ends.
type OpenTransaction struct {
	Partition int         `json:"partition"`
	Offset    core.Offset `json:"offset"`
	End       core.Offset `json:"end"` // the partition's end offset
}

// Want says which messages are wanted.
type Want struct {
	Partition int    // -1: of all
	From      string // an offset, first, last, a time, or the Next of an answer
	Max       int
	Settled   bool // of a queue also what consumers are done with, as long as it is stored
}

// shelf is one partition, and from where to where it is looked through.
type shelf struct {
	number  int
	stream  *core.Stream
	at, end core.Offset
	logEnd  core.Offset // above end while a transaction is open
	found   []Message
	err     error
}

// Browse shows messages and takes none: neither queues nor consumers notice.
func (br *Browser) Browse(ctx context.Context, t *bulk.Target, w Want) (_ *Browsed, err error) {
	defer nameTarget(&err, t)
	scanners, release, err := br.reserveScanners(ctx, min(len(t.Streams), partitionsAtOnce))
	if err != nil {
		return nil, err
	}
	defer release()
	shelves, err := br.shelves(ctx, t, w, scanners)
	if err != nil {
		return nil, err
	}
	page := candidates{want: w}
	err = together(shelves, scanners, func(sh *shelf) error {
		err := br.look(ctx, sh, w)
		page.add(sh.found)
		return err
	})
	if err != nil {
		return nil, err
	}
	w.Max = len(page.best)
	return pick(shelves, w), nil
}

// partitionsAtOnce is how many partitions a request accesses concurrently if memory allows.
const partitionsAtOnce = 16

// together calls do for the shelves that have not failed yet, at most limit at a time. It fails if all have failed.
func together(shelves []*shelf, limit int, do func(*shelf) error) error {
	inParallel(len(shelves), limit, func(i int) {
		if sh := shelves[i]; sh.err == nil {
			sh.err = do(sh)
		}
	})
	for _, sh := range shelves {
		if sh.err == nil {
			return nil
		}
	}
	return shelves[0].err
}

// pick takes as many messages as are wanted, and says where the next begin.
func pick(shelves []*shelf, w Want) *Browsed {
	b := &Browsed{Items: []Message{}}
	for _, sh := range shelves {
		if sh.err != nil {
			b.Missing = append(b.Missing, sh.number)
		}
		if sh.end < sh.logEnd {
			b.OpenTransactions = append(b.OpenTransactions, OpenTransaction{sh.number, sh.end, sh.logEnd})
		}
		b.Items = append(b.Items, sh.found...)
	}
	slices.SortStableFunc(b.Items, func(x, y Message) int { return cmp.Compare(x.At, y.At) })
	newest := w.From == "last"
	if over := len(b.Items) - w.Max; over > 0 && newest {
		b.Items = b.Items[over:]
	} else if over > 0 {
		b.Items = b.Items[:w.Max]
	}
	var next []string
	for _, sh := range shelves {
		at := sh.at
		if n := len(sh.found); n > 0 && !newest { // what was left out comes again
			kept := 0
			for i := range b.Items {
				if b.Items[i].Partition == sh.number {
					kept++
				}
			}
			if kept < n {
				at = sh.found[kept].Offset
			}
		}
		next = append(next, strconv.Itoa(sh.number)+":"+strconv.FormatInt(int64(at), 10))
	}
	if b.Next = strings.Join(next, ","); len(shelves) == 1 {
		_, b.Next, _ = strings.Cut(b.Next, ":")
	}
	return b
}

// shelves finds where to begin in each partition that is wanted.
func (br *Browser) shelves(ctx context.Context, t *bulk.Target, w Want, scanners int) (all []*shelf, err error) {
	for i, st := range t.Streams {
		if w.Partition < 0 || w.Partition == i {
			all = append(all, &shelf{number: i, stream: st})
		}
	}
	if len(all) == 0 {
		return nil, &core.Error{Op: "browse", Name: t.Name, Kind: core.NotExist, Detail: "no such partition"}
	}
	starts, err := startsOf(w.From, all)
	if err != nil {
		return nil, err
	}
	return all, together(all, scanners, func(sh *shelf) error {
		sh.at = starts[sh.number] // where it cannot be read, the next answer begins there
		a, err := br.Bounds(ctx, sh.stream)
		if err != nil {
			return err
		}
		sh.at, sh.end, sh.logEnd = a.Start, a.Stable, a.Committed
		switch at, named := starts[sh.number]; {
		case named:
			sh.at = max(sh.at, at)
		case w.From == "last" && sh.stream.Queue == nil:
			sh.at, err = br.newestOfTopic(ctx, sh, w)
		case w.From == "last":
			sh.at, err = br.last(ctx, sh, w)
		case w.From != "first" && w.From != "":
			at, _ := timeOf(w.From)
			sh.at, err = br.since(ctx, sh, at)
		}
		return err
	})
}

// startsOf reads from where it names offsets.
func startsOf(from string, all []*shelf) (map[int]core.Offset, error) {
	if _, timed := timeOf(from); timed || from == "" || from == "first" || from == "last" {
		return nil, nil
	}
	bad := httpjson.InvalidParameter("from", from, "is not an offset, first, last, or a time such as 2026-01-31T12:00:00Z")
	starts := map[int]core.Offset{}
	for one := range strings.SplitSeq(from, ",") {
		number, offset, several := strings.Cut(one, ":")
		if !several {
			if number, offset = strconv.Itoa(all[0].number), one; len(all) > 1 {
				return nil, httpjson.InvalidParameter("from", from, "is an offset, which requires a partition")
			}
		}
		n, err1 := strconv.Atoi(number)
		at, err2 := strconv.ParseInt(offset, 10, 64)
		if err1 != nil || err2 != nil || at < 0 {
			return nil, bad
		}
		starts[n] = core.Offset(at)
	}
	return starts, nil
}

// timesFrom is the least number that is a time in ms since 1970, and no offset: that of September 2001.
const timesFrom = 1_000_000_000_000

// timeOf reads a time, as a number or by RFC 3339.
func timeOf(from string) (core.Stamp, bool) {
	if n, err := strconv.ParseInt(from, 10, 64); err == nil {
		return core.Stamp(n), n >= timesFrom
	}
	at, err := time.Parse(time.RFC3339, from)
	return core.Stamp(at.UnixMilli()), err == nil
}

// since finds the first message at or after a time.
func (br *Browser) since(ctx context.Context, sh *shelf, at core.Stamp) (core.Offset, error) {
	first, err := br.Find(ctx, core.Find{Stream: sh.stream.ID, Kind: core.FindStamp, Stamp: at})
	if err != nil || first < 0 {
		return sh.end, err
	}
	return max(sh.at, first), nil
}

// last returns the offset at which a queue's last messages begin. Settled ones count only with w.Settled.
func (br *Browser) last(ctx context.Context, sh *shelf, w Want) (core.Offset, error) {
	for back := core.Offset(w.Max); ; back *= 8 {
		at := max(sh.at, sh.end-back)
		if w.Settled || at == sh.at {
			return at, nil
		}
		in, err := br.queueState(ctx, sh.stream, at)
		if err != nil {
			return at, err
		}
		n := core.Offset(0)
		for i := len(in.Unsettled) - 1; i >= 0; i-- {
			r := in.Unsettled[i]
			if n += r.To - r.From + 1; n >= core.Offset(w.Max) && in.Known >= sh.end {
				return max(at, r.From+n-core.Offset(w.Max)), nil
			}
		}
		if in.Known < sh.end { // there are very many: the last of them are near the end
			return at, nil
		}
	}
}

// look reads the next page of a partition. It is a search without conditions.
func (br *Browser) look(ctx context.Context, sh *shelf, w Want) error {
	all := scanner{browser: br, matcher: newMatcher(&Query{Max: w.Max, Settled: w.Settled}, false)}
	defer all.coder.Close()
	page := &window{number: sh.number, stream: sh.stream, next: sh.at, end: sh.end, bytesMax: math.MaxInt,
		matchBytesMax: browseBytesMax, size: (*Message).bodySize}
	err := all.scan(ctx, page)
	sh.at, sh.found = page.next, page.matches
	return err
}

// shown gives a record as operators read it. What clients sent as batches says only what is in it.
func shown(r *core.Record, gathered bool) Message {
	p, said := *r, 0
	if gathered {
		p, said = convert.Shown(r)
		for i := range p.Headers[:said] {
			p.Headers[i].Key = strings.TrimPrefix(p.Headers[i].Key, "amqp.")
		}
	}
	m := Message{At: int64(r.Stamp), Bytes: len(p.Value), Properties: texts(p.Headers[:said]), Headers: texts(p.Headers[said:])}
	if p.Key != nil {
		if k := string(p.Key); utf8.ValidString(k) {
			m.Key = &k
		} else {
			m.KeyBase64 = base64.StdEncoding.EncodeToString(p.Key)
		}
	}
	body := p.Value
	if m.Cut = len(body) > bodyShownMax; m.Cut {
		body = body[:bodyShownMax]
		for i := 1; i < utf8.UTFMax && !utf8.RuneStart(p.Value[len(body)]); i++ {
			body = body[:len(body)-1] // a character that was cut through
		}
	}
	switch {
	case p.Value == nil:
	case utf8.Valid(body):
		t := string(body)
		m.Body = &t
	default:
		m.BodyBase64 = base64.StdEncoding.EncodeToString(p.Value[:min(len(p.Value), bodyShownMax)])
	}
	return m
}

// texts gives headers by name: one value as text, several as a list.
func texts(hs []core.Header) map[string]any {
	if len(hs) == 0 {
		return nil
	}
	all := make(map[string]any, len(hs))
	for _, h := range hs {
		var v any
		switch {
		case h.Value == nil:
		case utf8.Valid(h.Value):
			v = string(h.Value)
		default:
			v = map[string]string{"base64": base64.StdEncoding.EncodeToString(h.Value)}
		}
		old, again := all[h.Key]
		list, several := old.([]any)
		switch {
		case !again:
			all[h.Key] = v
		case several:
			all[h.Key] = append(list, v)
		default:
			all[h.Key] = []any{old, v}
		}
	}
	return all
}
