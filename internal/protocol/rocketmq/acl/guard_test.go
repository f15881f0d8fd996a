package acl

import (
	"bytes"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
)

func TestUniqueKeyFlagIsSignedOnlyByClientsAfter493(t *testing.T) {
	const release493 = 399
	for version := range 2 * wire.ProtocolVersion {
		c := wire.Command{Version: version, Body: []byte("body"), Fields: []wire.Field{
			{Key: []byte("topic"), Value: []byte("orders,")}, {Key: []byte("_UNIQUE_KEY_QUERY"), Value: []byte("true,")}}}
		want := "true,orders,body"
		if version <= release493 {
			want = "orders,body"
		}
		if got := bytes.Join(new(Guard).signed(&c, ""), nil); string(got) != want {
			t.Errorf("version %d: the signature covers %q, want %q", version, got, want)
		}
	}
}
