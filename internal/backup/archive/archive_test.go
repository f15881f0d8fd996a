package archive

import (
	"bytes"
	"errors"
	"os"
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

// sample gives an archive with one of everything.
func sample(t *testing.T, compress bool) ([]byte, Contents) {
	t.Helper()
	return sampleWith(t, compress, func([]byte) {})
}

// sampleWith is sample with a batch that edit has changed.
func sampleWith(t *testing.T, compress bool, edit func(batch []byte)) ([]byte, Contents) {
	t.Helper()
	var out bytes.Buffer
	w, err := NewWriter(&out, compress)
	if err != nil {
		t.Fatal(err)
	}
	put := func(k Kind, fields func(*wire.Coder)) {
		t.Helper()
		if err := w.Write(k, wire.Append(nil, fields)); err != nil {
			t.Fatal(err)
		}
	}
	c := Contents{Begin: Begin{At: 5, Release: "1.0"}, Ended: 6, Documents: 1}
	put(KindBegin, c.Begin.Fields)
	s := Stream{Number: 1, ID: 77, Definition: core.Definition{Name: "q", Policy: core.Majority(3),
		Keep: core.Keep{DirtyRatio: 0.5}, Queue: &core.QueueSettings{TTLMs: -1, ForwardTo: []byte("{}")},
		At: []core.NodeID{2, 1}, Labels: []byte("labels")}}
	put(KindStream, s.Fields)
	var m record.Builder
	m.Reset(0, 0, 9)
	m.Add(&core.Record{Stamp: -1, Value: bytes.Repeat([]byte("message "), 20)})
	batch := m.Finish()
	edit(batch)
	b := Batches{Stream: 1, Data: batch}
	if err := w.Write(KindBatches, b.Head(), b.Data); err != nil {
		t.Fatal(err)
	}
	d := Documents{All: []Document{{"key", []byte("value")}}}
	put(KindDocuments, d.Fields)
	c.Streams = []Held{{Number: 1, Name: "q", Queue: true, Next: 1, Records: 1, Bytes: int64(len(batch))}}
	if err := w.End(wire.Append(nil, c.Fields)); err != nil {
		t.Fatal(err)
	}
	return out.Bytes(), c
}

func TestArchivesComeBackAsTheyWere(t *testing.T) {
	for _, compress := range []bool{false, true} {
		b, want := sample(t, compress)
		var s Stream
		got, err := Verify(bytes.NewReader(b), func(_ *Reader, k Kind, data []byte) error {
			if k == KindStream {
				return Decode(bytes.Clone(data), s.Fields)
			}
			return nil
		})
		if err != nil || !reflect.DeepEqual(*got, want) {
			t.Fatalf("%+v, %v, want %+v", got, err, want)
		}
		if s.ID != 77 || s.Queue == nil || s.Queue.TTLMs != -1 || s.Keep.DirtyRatio != 0.5 || len(s.At) != 2 ||
			s.Policy != core.Majority(3) || string(s.Labels) != "labels" {
			t.Errorf("the stream came back as %+v", s)
		}
		quick, err := ReadContents(bytes.NewReader(b), int64(len(b)))
		if err != nil || !reflect.DeepEqual(*quick, want) {
			t.Errorf("its end alone says %+v, %v", quick, err)
		}
	}
}

func TestAnyFlippedByteOfABackupIsFound(t *testing.T) {
	for _, compress := range []bool{false, true} {
		b, _ := sample(t, compress)
		for i := range b {
			b[i] ^= 0x10
			if _, err := Verify(bytes.NewReader(b), nil); err == nil {
				t.Errorf("compressed %v: byte %d of %d was changed, and nobody saw it", compress, i, len(b))
			}
			b[i] ^= 0x10
		}
	}
}

func TestABackupThatWasCutOffAnywhereIsFound(t *testing.T) {
	b, _ := sample(t, true)
	for n := range b {
		if _, err := Verify(bytes.NewReader(b[:n]), nil); !errors.Is(err, ErrCut) {
			t.Errorf("%d of %d bytes: %v", n, len(b), err)
		}
		if _, err := ReadContents(bytes.NewReader(b[:n]), int64(n)); err == nil {
			t.Errorf("%d of %d bytes: its end is found", n, len(b))
		}
	}
	if _, err := Verify(bytes.NewReader(append(b, 0)), nil); err == nil {
		t.Error("bytes behind the end are not seen")
	}
}

func TestBackupsOfTheFirstVersionCanBeRead(t *testing.T) {
	f, err := os.Open("testdata/version1.trinebackup")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	c, err := Verify(f, nil)
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]int64{}
	for _, h := range c.Streams {
		got[h.Name] = h.Records
	}
	if got["kafka/orders/0"] != 3 || got["amqp/q/%2F/work"] != 2 {
		t.Errorf("it has %v", got)
	}
}

func TestBatchWithARightChecksumButInvalidRecordsIsFound(t *testing.T) {
	b, _ := sampleWith(t, false, func(batch []byte) {
		batch[record.HeaderSize] = 0 // the first record's length
		record.SetMax(batch, 9)      // computes the checksum again
	})
	if _, err := Verify(bytes.NewReader(b), nil); err == nil || !bytes.Contains([]byte(err.Error()), []byte("q at offset 0")) {
		t.Errorf("Verify returned %v", err)
	}
}
