//go:build full

package kafka

import (
	"os/exec"
	"strings"
	"testing"
)

func TestKcatReadsAndWrites(t *testing.T) {
	path, err := exec.LookPath("kcat")
	if err != nil {
		t.Fatal("kcat is not installed: tests/install installs it")
	}
	s := serve(t, Config{AutoCreate: true})
	ctx := within(t)
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		in := exec.CommandContext(ctx, path, "-P", "-b", s.addr, "-t", "k"+codec, "-z", codec, "-K:",
			"-H", "a=b")
		in.Stdin = strings.NewReader("k1:one\nk2:two\nk3:" + strings.Repeat("three", 1000) + "\n")
		if b, err := in.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", codec, err, b)
		}
		out := exec.CommandContext(ctx, path, "-C", "-b", s.addr, "-t", "k"+codec, "-e", "-q", "-f",
			"%o %k %h %S\n")
		b, err := out.CombinedOutput()
		if want := "0 k1 a=b 3\n1 k2 a=b 3\n2 k3 a=b 5000\n"; err != nil || string(b) != want {
			t.Fatalf("%s: %v\n%s", codec, err, b)
		}
	}
}
