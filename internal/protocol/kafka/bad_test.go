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
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
)

// badBatches are what no client sends, and what it is told.
var badBatches = []struct {
	what string
	make func() []byte
	code int16
}{
	{"nothing", func() []byte { return nil }, errcode.InvalidRecord},
	{"no bytes", func() []byte { return []byte{} }, errcode.InvalidRecord},
	{"half a batch", func() []byte { return good()[:70] }, errcode.InvalidRecord},
	{"ten bytes", func() []byte { return good()[:10] }, errcode.InvalidRecord},
	{"another checksum", func() []byte { b := good(); b[len(b)-1] ^= 1; return b }, errcode.CorruptMessage},
	{"magic 1", func() []byte { b := good(); b[16] = 1; return b }, errcode.InvalidRecord},
	{"magic 3", func() []byte { b := good(); b[16] = 3; return b }, errcode.CorruptMessage},
	{"two batches", func() []byte { return append(good(), good()...) }, errcode.InvalidRecord},
	{"bytes behind the batch", func() []byte { return append(good(), 1, 2, 3) }, errcode.InvalidRecord},
	{"a length of 5", func() []byte { return edited(8, 4, 5) }, errcode.CorruptMessage},
	{"a negative length", func() []byte { return edited(8, 4, -5) }, errcode.CorruptMessage},
	{"a length beyond its bytes", func() []byte { return edited(8, 4, 1<<30) }, errcode.InvalidRecord},
	{"more records than there are", func() []byte { return edited(57, 4, 4) }, errcode.InvalidRecord},
	{"fewer records than there are", func() []byte { return edited(57, 4, 2) }, errcode.InvalidRecord},
	{"a negative count", func() []byte { return edited(57, 4, -1) }, errcode.InvalidRecord},
	{"a last delta too high", func() []byte { return edited(23, 4, 7) }, errcode.InvalidRecord},
	{"count and last delta too high", func() []byte {
		b := edited(23, 4, 7)
		binary.BigEndian.PutUint32(b[57:], 8)
		return summed(b)
	}, errcode.InvalidRecord},
	{"a record's offset twice", func() []byte {
		b := good()
		b[61+3] = 2
		return summed(b)
	}, errcode.InvalidRecord},
	{"a record longer than the batch", func() []byte {
		b := good()
		b[61] = 126
		return summed(b)
	}, errcode.InvalidRecord},
	{"a base offset of its own", func() []byte {
		b := good()
		record.SetBase(b, 77, 5)
		return b
	}, errcode.InvalidRecord},
	{"gzip that is none", func() []byte { return edited(21, 2, 1) }, errcode.InvalidRecord},
	{"snappy that is none", func() []byte { return edited(21, 2, 2) }, errcode.InvalidRecord},
	{"lz4 that is none", func() []byte { return edited(21, 2, 3) }, errcode.InvalidRecord},
	{"zstd that is none", func() []byte { return edited(21, 2, 4) }, errcode.InvalidRecord},
	{"codec 5", func() []byte { return edited(21, 2, 5) }, errcode.UnsupportedCompressionType},
	{"a control batch", func() []byte { return edited(21, 2, 0x20) }, errcode.InvalidRecord},
	{"a time of deletions", func() []byte { return edited(21, 2, 0x40) }, errcode.InvalidRecord},
	{"the time of appending", func() []byte { return edited(21, 2, 0x08) }, errcode.InvalidTimestamp},
	{"a stamp of next week", func() []byte {
		var b record.Builder
		b.Reset(0, 0, core.Stamp(time.Now().Add(7*24*time.Hour).UnixMilli()))
		b.Add(&core.Record{Stamp: -1, Value: []byte("v")})
		return b.Finish()
	}, errcode.InvalidTimestamp},
	{"more than max.message.bytes", func() []byte {
		return testBatch(1, strings.Repeat("x", 2<<20))
	}, errcode.MessageTooLarge},
	{"a producer without a sequence", func() []byte {
		b := good()
		record.SetProducer(b, 4000, 0, -1, false)
		return b
	}, errcode.InvalidRecord},
	{"a producer without an epoch", func() []byte {
		b := good()
		record.SetProducer(b, 4000, -1, 0, false)
		return b
	}, errcode.InvalidRecord},
	{"a producer below -1", func() []byte {
		b := good()
		record.SetProducer(b, -7, 0, 0, false)
		return b
	}, errcode.InvalidRecord},
}

// otherwise is where Kafka 4.1.0 says something else: it takes what it should not, fails,
// or does not answer at all.
var otherwise = map[string]int16{
	"nothing":                     noAnswer,
	"bytes behind the batch":      errcode.None,
	"a record's offset twice":     errcode.None,
	"gzip that is none":           errcode.UnknownServerError,
	"snappy that is none":         errcode.UnknownServerError,
	"lz4 that is none":            errcode.UnknownServerError,
	"zstd that is none":           errcode.UnknownServerError,
	"codec 5":                     errcode.UnknownServerError,
	"a time of deletions":         errcode.None,
	"the time of appending":       errcode.None,
	"a producer without an epoch": errcode.None,
	"a producer below -1":         errcode.None,
}

const noAnswer int16 = -2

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
	old.SetMaxKeyVersion(kmsg.Produce.Int16(), 12)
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
