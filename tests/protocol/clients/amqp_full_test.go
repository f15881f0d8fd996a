//go:build full

package clients

import (
	"fmt"
	"testing"
)

func TestPika(t *testing.T) {
	out := program(t, "", append(pythonCommand("amqp_roundtrip.py"), hosts[1], hosts[2], "500")...)
	if out != "500 messages read back in order\n" {
		t.Fatalf("it says %q", out)
	}
}

func TestJavaAmqpClient(t *testing.T) {
	out := java(t, "AmqpRoundtrip", hosts[1], hosts[2], "500")
	if want := fmt.Sprintf("%d messages read back in order\n", 500); out != want {
		t.Fatalf("it says %q", out)
	}
}
