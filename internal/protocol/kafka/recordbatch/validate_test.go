package recordbatch

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"trine/internal/core"
	"trine/internal/core/record"

	"trine/internal/protocol/kafka/settings"
)

func TestBadBatchesHaveTheirCodes(t *testing.T) {
	for cause, want := range map[error]*kerr.Error{record.ErrCRC: kerr.CorruptMessage,
		record.ErrShort: kerr.InvalidRecord,
		record.ErrMagic: kerr.InvalidRecord, record.ErrForm: kerr.InvalidRecord,
		record.ErrLarge: kerr.InvalidRecord,
		record.ErrCodec: kerr.UnsupportedCompressionType} {
		if c := codeOf(&core.Error{Op: "x", Kind: core.Invalid, Err: cause}, record.Header{}); c != want.Code {
			t.Errorf("%v: %d", cause, c)
		}
	}
}

func TestUndecodableRecordsAreRefusedInEveryCodecAndFormat(t *testing.T) {
	var coder record.Coder
	defer coder.Close()
	broker, err := settings.NewBroker(nil, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	topic, err := broker.Topic(nil)
	if err != nil {
		t.Fatal(err)
	}
	var builder record.Builder
	builder.Reset(0, 0, 5)
	builder.Add(&core.Record{Stamp: 5, Value: []byte("value")})
	good := builder.Finish()
	for magic := range byte(record.MagicNow + 1) {
		records, version := good[record.HeaderSize:], int16(zstdFrom)
		if magic < record.MagicNow {
			if records, err = Down(nil, &coder, good, magic, 0); err != nil {
				t.Fatal(err)
			}
			version = batchesFrom - 1
		}
		for codec := record.None; codec <= record.Zstd; codec++ {
			if magic < record.MagicNow && (codec == record.None || codec == record.Zstd) {
				continue // these formats have no such wrapper
			}
			pack := func(b []byte) []byte {
				packed, err := coder.Pack(codec, b)
				if err != nil {
					t.Fatal(err)
				}
				return slices.Clone(packed)
			}
			whole := pack(records)
			for name, payload := range map[string][]byte{"valid": whole, "truncated payload": whole[:len(whole)/2],
				"truncated record": pack(records[:len(records)-1]), "trailing bytes": pack(append(slices.Clone(records), 1, 2))} {
				b := Validate{Bytes: withPayload(good, magic, codec, payload), Version: version}
				if _, code, why := b.Judge(&coder, &topic, 5); (code == 0) != (name == "valid") {
					t.Errorf("format %d, %s, %s: code %d %s", magic, codec, name, code, why)
				}
			}
		}
	}
}

// withPayload returns a batch with the header of another, or a wrapper message of an older format, with a right checksum.
func withPayload(batch []byte, magic byte, codec record.Codec, payload []byte) []byte {
	if magic == record.MagicNow {
		b := slices.Concat(batch[:record.HeaderSize], payload)
		binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
		b[22] = byte(codec)
		record.SetMax(b, 5)
		return b
	}
	b := slices.Concat(make([]byte, 16), []byte{magic, byte(codec)}, make([]byte, 8*magic), []byte{0xff, 0xff, 0xff, 0xff})
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(payload))), payload...)
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	binary.BigEndian.PutUint32(b[12:], crc32.ChecksumIEEE(b[16:]))
	return b
}
