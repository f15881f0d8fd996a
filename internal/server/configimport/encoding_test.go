package configimport

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUndecodableValueIsAnErrorWithItsLine(t *testing.T) {
	for _, c := range []struct{ name, text, wantError string }{
		{"rabbitmq.conf", "# B\xfcro\ndefault_user = ops # \xfc\n", ""},
		{"rabbitmq.conf", "# B\xfcro\ndefault_pass = p\xe4ss\n", "rabbitmq.conf, line 2: invalid character encoding"},
		{"rabbitmq.conf", "default_pass = 'p#\xe4ss'\n", "line 1: invalid character encoding"},
		{"rabbitmq.conf", "# comment\rdefault_user = ops\r", "line 1: carriage return"},
		{"server.properties", "# B\xfcro\n ! \xfc\nnum.partitions=3\n", ""},
		{"server.properties", "num.partitions=3\nbroker.rack=a # \xfc\n", "server.properties, line 2: invalid character encoding"},
		{"server.properties", "broker.rack=a\\\n #\xfc\n", "line 2: invalid character encoding"},
	} {
		file := filepath.Join(t.TempDir(), c.name)
		if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := ReadFile(file, Options{})
		if (err == nil) != (c.wantError == "") || err != nil && !strings.Contains(err.Error(), c.wantError) {
			t.Errorf("%q: got %v, want %q", c.text, err, c.wantError)
		}
	}
}
