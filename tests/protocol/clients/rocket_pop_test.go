//go:build full

package clients

import "testing"

// TestRocketmqsJavaClientTakesMessagesOneByOne has two consumers in pop mode, one of whose messages comes at a time of
// its own.
func TestRocketmqsJavaClientTakesMessagesOneByOne(t *testing.T) {
	out := program(t, "", append(javaCommand("RocketPop.java"), hosts[1]+":9876", hosts[2]+":9876", "200")...)
	if want := "201 messages, 201 popped, 0 twice, 0 early\n"; out != want {
		t.Fatalf("it says %q", out)
	}
}
