package wire

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"
)

func unhex(s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		panic(err)
	}
	return b
}

var commands = map[string]Command{
	"0001 0001 00000009 03 ffff 000173":      {Key: DeclarePublisher, Version: 1, Correlation: 9, ID: 3, Name: "s"},
	"0009 0001 03 0102":                      {Key: Credit, Version: 1, ID: 3, Credit: 258},
	"8014 0001 00100000 0000003c":            {Key: Tune, Version: 1, FrameMax: 1 << 20, Heartbeat: 60},
	"0018 0001 00000009 00016b 000173":       {Key: Route, Version: 1, Correlation: 9, Text: "k", Name: "s"},
	"000f 0001 00000009 00000001 000173":     {Key: Metadata, Version: 1, Correlation: 9, Streams: []string{"s"}},
	"0007 0001 00000009 03 000173 0003 000a": {Key: Subscribe, Version: 1, Correlation: 9, ID: 3, Name: "s", Offset: OffsetSpec{Type: OffsetNext}, Credit: 10},
	"0007 0001 00000009 03 000173 0004 0000000000000005 000a 00000001 00016b 000176": {Key: Subscribe, Version: 1,
		Correlation: 9, ID: 3, Name: "s", Offset: OffsetSpec{OffsetAbsolute, 5}, Credit: 10, Properties: Properties{{"k", "v"}}},
	"801a 0001 00000009 0001 0001 0000000000000000": {Key: ConsumerUpdate | Response, Version: 1, Correlation: 9, Code: OK,
		Offset: OffsetSpec{Type: OffsetFirst}},
}

func TestDecodeReadsCommands(t *testing.T) {
	for text, want := range commands {
		if got, err := Decode(unhex(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v (%v), want %+v", text, got, err, want)
		}
	}
}

func TestDecodeRefusesMalformedFrames(t *testing.T) {
	for _, text := range []string{"", "0009 0001 03 01", "0009 0001 03 0102 00", "0009 0002 03 0102", "0008 0001 00000009",
		"000e 0001 00000009 fffe", "0007 0001 00000009 03 000173 0000 000a", "0007 0001 00000009 03 000173 0006 000a",
		"000f 0001 00000009 00002711" + strings.Repeat("0000", ListMax+1)} {
		if _, err := Decode(unhex(text)); err == nil {
			t.Errorf("%.60s was accepted", text)
		}
	}
}

func TestSealWritesTheChunkHeader(t *testing.T) {
	c := Chunk{Version: 2, Subscription: 3, Committed: 9, Timestamp: 0x1122, Epoch: 1, First: 7, Messages: 1}
	frame := append(make([]byte, c.HeaderSize()), "\x00\x00\x00\x01a"...)
	c.Seal(frame)
	want := unhex("00000042 0008 0002 03 0000000000000009 50 00 0001 00000001 0000000000001122 0000000000000001" +
		"0000000000000007 e58c9792 00000005 00000000 00000000 00000001 61")
	if !reflect.DeepEqual(frame, want) {
		t.Errorf("got %x, want %x", frame, want)
	}
}

func FuzzDecode(f *testing.F) {
	for text := range commands {
		f.Add(unhex(text))
	}
	f.Add(unhex("0002 0002 03 00000001 0000000000000001 000166 00000001 61"))
	f.Add(unhex("0002 0001 03 00000001 0000000000000001 80 0001 00000005 00000005 00000001 61"))
	f.Fuzz(func(t *testing.T, frame []byte) {
		c, err := Decode(frame)
		if err != nil || c.Key != Publish || CheckEntries(&c) != nil {
			return
		}
		w := BeginVersion(nil, Publish, c.Version).Uint8(c.ID).Count(c.Count)
		entries := NewEntries(c.Data, c.Version)
		for e := new(Entry); entries.Next(e); {
			if w = w.Uint64(e.ID); e.Filter != nil {
				w = w.Text(string(e.Filter))
			} else if c.Version == 2 {
				w = w.Uint16(0xffff)
			}
			if e.Batch {
				CheckBatch(e.Data, e.Messages)
				unused := frame[len(w.b)-SizeBytes] & 0x0f
				w = w.Uint8(batchFlag | e.Codec<<4 | unused).Uint16(uint16(e.Messages)).Count(e.Size)
			}
			w = w.Bytes(e.Data)
		}
		if got := w.End()[SizeBytes:]; string(got) != string(frame) {
			t.Fatalf("entries encode to %x, want %x", got, frame)
		}
	})
}
