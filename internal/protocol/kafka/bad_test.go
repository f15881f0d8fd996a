package kafka

import (
	"encoding/binary"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"trine/internal/core"
	"trine/internal/core/record"
)

// badBatches are what no client sends, and what it is told.
var badBatches = []struct {
	what string
	make func() []byte
	code int16
}{
	{"nothing", func() []byte { return nil }, errInvalidRecord},
	{"no bytes", func() []byte { return []byte{} }, errInvalidRecord},
	{"half a batch", func() []byte { return good()[:70] }, errInvalidRecord},
	{"ten bytes", func() []byte { return good()[:10] }, errInvalidRecord},
	{"another checksum", func() []byte { b := good(); b[len(b)-1] ^= 1; return b }, errCorruptMessage},
	{"magic 1", func() []byte { b := good(); b[16] = 1; return b }, errInvalidRecord},
	{"magic 3", func() []byte { b := good(); b[16] = 3; return b }, errCorruptMessage},
	{"two batches", func() []byte { return append(good(), good()...) }, errInvalidRecord},
	{"bytes behind the batch", func() []byte { return append(good(), 1, 2, 3) }, errInvalidRecord},
	{"a length of 5", func() []byte { return edited(8, 4, 5) }, errCorruptMessage},
	{"a negative length", func() []byte { return edited(8, 4, -5) }, errCorruptMessage},
	{"a length beyond its bytes", func() []byte { return edited(8, 4, 1<<30) }, errInvalidRecord},
	{"more records than there are", func() []byte { return edited(57, 4, 4) }, errInvalidRecord},
	{"fewer records than there are", func() []byte { return edited(57, 4, 2) }, errInvalidRecord},
	{"a negative count", func() []byte { return edited(57, 4, -1) }, errInvalidRecord},
	{"a last delta too high", func() []byte { return edited(23, 4, 7) }, errInvalidRecord},
	{"count and last delta too high", func() []byte {
		b := edited(23, 4, 7)
		binary.BigEndian.PutUint32(b[57:], 8)
		return summed(b)
	}, errInvalidRecord},
	{"a record's offset twice", func() []byte {
		b := good()
		b[61+3] = 2
		return summed(b)
	}, errInvalidRecord},
	{"a record longer than the batch", func() []byte {
		b := good()
		b[61] = 126
		return summed(b)
	}, errInvalidRecord},
	{"a base offset of its own", func() []byte {
		b := good()
		record.SetBase(b, 77, 5)
		return b
	}, errInvalidRecord},
	{"gzip that is none", func() []byte { return edited(21, 2, 1) }, errInvalidRecord},
	{"snappy that is none", func() []byte { return edited(21, 2, 2) }, errInvalidRecord},
	{"lz4 that is none", func() []byte { return edited(21, 2, 3) }, errInvalidRecord},
	{"zstd that is none", func() []byte { return edited(21, 2, 4) }, errInvalidRecord},
	{"codec 5", func() []byte { return edited(21, 2, 5) }, errUnsupportedCompression},
	{"a control batch", func() []byte { return edited(21, 2, 0x20) }, errInvalidRecord},
	{"a time of deletions", func() []byte { return edited(21, 2, 0x40) }, errInvalidRecord},
	{"the time of appending", func() []byte { return edited(21, 2, 0x08) }, errInvalidTimestamp},
	{"a stamp of next week", func() []byte {
		var b record.Builder
		b.Reset(0, 0, core.Stamp(time.Now().Add(7*24*time.Hour).UnixMilli()))
		b.Add(&core.Record{Stamp: -1, Value: []byte("v")})
		return b.Finish()
	}, errInvalidTimestamp},
	{"more than max.message.bytes", func() []byte {
		return testBatch(1, strings.Repeat("x", 2<<20))
	}, errMessageTooLarge},
	{"a producer without a sequence", func() []byte {
		b := good()
		record.SetProducer(b, 4000, 0, -1, false)
		return b
	}, errInvalidRecord},
	{"a producer without an epoch", func() []byte {
		b := good()
		record.SetProducer(b, 4000, -1, 0, false)
		return b
	}, errInvalidRecord},
	{"a producer below -1", func() []byte {
		b := good()
		record.SetProducer(b, -7, 0, 0, false)
		return b
	}, errInvalidRecord},
}

// otherwise is where Kafka 4.1.0 says something else: it takes what it should not, fails,
// or does not answer at all.
var otherwise = map[string]int16{
	"nothing":                     noAnswer,
	"bytes behind the batch":      errNone,
	"a record's offset twice":     errNone,
	"gzip that is none":           errUnknownServer,
	"snappy that is none":         errUnknownServer,
	"lz4 that is none":            errUnknownServer,
	"zstd that is none":           errUnknownServer,
	"codec 5":                     errUnknownServer,
	"a time of deletions":         errNone,
	"the time of appending":       errNone,
	"a producer without an epoch": errNone,
	"a producer below -1":         errNone,
}

// The codes of package door.
const (
	noAnswer                  int16 = -2
	errCorruptMessage         int16 = 2
	errInvalidTimestamp       int16 = 32
	errUnsupportedCompression int16 = 76
	errInvalidRecord          int16 = 87
)

func good() []byte { return testBatch(3, "value") }

// summed gives a batch its right checksum again.
func summed(b []byte) []byte {
	record.SetMax(b, core.Stamp(binary.BigEndian.Uint64(b[35:])))
	return b
}

// edited is a good batch but for one number.
func edited(at, size int, v int64) []byte {
	b := good()
	for i := range size {
		b[at+i] = byte(v >> (8 * (size - 1 - i)))
	}
	return summed(b)
}

// TestBadBatchesGetKafkasOwnCodes: each is refused as Kafka does, and nothing of it is
// appended. KAFKA, the address of a real one, has the same table asked there.
func TestBadBatchesGetKafkasOwnCodes(t *testing.T) {
	address := os.Getenv("KAFKA")
	real := address != ""
	if !real {
		address = serve(t, Config{}).addr
	}
	old := kversion.Stable()
	old.SetMaxKeyVersion(keyProduce, 12)
	c, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.MaxVersions(old),
		kgo.RequestRetries(0))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx := within(t)
	topic := "bad-" + time.Now().Format("150405.000")
	a := kadm.NewClient(c)
	if _, err := a.CreateTopic(ctx, 1, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
	time.Sleep(100 * time.Millisecond)
	end := int64(0)
	for _, bad := range badBatches {
		want := bad.code
		if says, ok := otherwise[bad.what]; real && ok {
			want = says
		}
		if want == noAnswer {
			continue
		}
		q := produceTo(topic, [16]byte{}, -1, map[int32][]byte{0: bad.make()})
		r, err := q.RequestWith(ctx, c)
		if err != nil {
			t.Errorf("%s: %v", bad.what, err)
			continue
		}
		p := r.Topics[0].Partitions[0]
		if p.ErrorCode != want {
			why := ""
			if p.ErrorMessage != nil {
				why = *p.ErrorMessage
			}
			t.Errorf("%s: %d %v (%s), not %d", bad.what, p.ErrorCode, kerr.ErrorForCode(p.ErrorCode),
				why, want)
		}
		if p.ErrorCode == 0 {
			end += 3
		}
	}
	ends, err := a.ListEndOffsets(ctx, topic)
	if o, ok := ends.Lookup(topic, 0); err != nil || !ok || o.Offset != end {
		t.Errorf("the topic ends at %+v, not at %d: %v", o, end, err)
	}
}
