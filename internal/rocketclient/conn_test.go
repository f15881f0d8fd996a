package rocketclient

import (
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"
)

func frame(header, body string) string {
	sizes := binary.BigEndian.AppendUint32(nil, uint32(4+len(header)+len(body)))
	return string(binary.BigEndian.AppendUint32(sizes, uint32(len(header)))) + header + body
}

func TestCallDecodesResponses(t *testing.T) {
	notice := frame(`{"code":40,"flag":2,"opaque":0}`, "skipped")
	for name, c := range map[string]struct {
		reply, body, err string
		offset           int64
	}{
		"after a notice": {notice + frame(`{"code":0,"extFields":{"offset":"7"},"flag":1,"opaque":0}`, "b"), "b", "", 7},
		"error code":     {frame(`{"code":14,"flag":1,"opaque":0,"remark":"full"}`, ""), "", "code 14: full", -1},
		"invalid sizes":  {"\x00\x00\x00\x04\x00\x00\x00\x09", "", "invalid frame", -1},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			go func() { // ends when the client disconnects
				if conn, err := l.Accept(); err == nil {
					defer conn.Close()
					conn.Read(make([]byte, 1))
					io.WriteString(conn, c.reply)
					io.Copy(io.Discard, conn)
				}
			}()
			resp, err := Call(t.Context(), l.Addr().String(), GetMaxOffset, Fields{"topic": "t"}, "")
			if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("error %v, want %q", err, c.err)
			}
			if string(resp.Body) != c.body || resp.Int("offset") != c.offset {
				t.Errorf("body %q and offset %d, want %q and %d", resp.Body, resp.Int("offset"), c.body, c.offset)
			}
		})
	}
}
