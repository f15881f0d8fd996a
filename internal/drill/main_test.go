package drill

import (
	"os"
	"testing"

	testnodes "trine/tests/support/nodes"
)

// download fetches what the tests need from the network, which they cannot reach from their network namespace.
var download = func() {}

func TestMain(m *testing.M) {
	download()
	os.Exit(testnodes.Main(m.Run))
}

// broker returns the path of this repository's trine, which is built once for all tests.
func broker(t *testing.T) string {
	t.Helper()
	program, err := testnodes.Program()
	if err != nil {
		t.Fatal(err)
	}
	return program
}
