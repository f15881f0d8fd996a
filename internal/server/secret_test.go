package server

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestSecretIsTheSameInEachEncoding(t *testing.T) {
	const text = "correct horse battery"
	for _, e := range []encoding.Encoding{encoding.Nop, unicode.UTF8BOM, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		unicode.UTF16(unicode.BigEndian, unicode.UseBOM)} {
		for _, ending := range []string{"", "\n", "\r\n"} {
			saved, _ := e.NewEncoder().String(text + ending)
			c := &config{Data: t.TempDir(), SecretFile: filepath.Join(t.TempDir(), "secret")}
			// The second start has a file without the mark.
			for _, content := range []string{saved, text} {
				written := os.WriteFile(c.SecretFile, []byte(content), 0o600)
				raw, _, err := c.secret()
				if err = errors.Join(written, err, writeSecret(c.Data, raw)); err != nil {
					t.Fatal(err)
				}
				if raw != strings.TrimSpace(content) || decodeSecret(raw) != text {
					t.Errorf("%q after %q: got %q, decoded as %q", content, saved, raw, decodeSecret(raw))
				}
			}
		}
	}
}

func TestBinaryAndShortSecretsAreNotDecoded(t *testing.T) {
	for _, raw := range []string{"\x01\xe9\r0123456789abcdef", "a\x00\x00\xd8" + strings.Repeat("b\x00", 20), "\xff\xfe" + strings.Repeat("a\x00", 8)} {
		if got := decodeSecret(raw); got != raw {
			t.Errorf("%q was decoded as %q", raw, got)
		}
	}
}

func TestPreviousSecretRequiresANewOne(t *testing.T) {
	const old, fresh = "the previous secret", "the current secret"
	for _, c := range []struct{ current, previous, wantErr string }{
		{fresh, "\ufeff" + old + "\n", ""},
		{"", old, "requires a different, new secret"},
		{old, old, "requires a different, new secret"},
		{fresh, "short", "$TRINE_PREVIOUS_SECRET: cluster secret has 5 characters"},
	} {
		t.Setenv(secretVariable, c.current)
		t.Setenv(previousSecretVariable, c.previous)
		got, err := (&config{Data: t.TempDir()}).previousSecret()
		if c.wantErr == "" && got != old || c.wantErr != "" && (err == nil || !strings.Contains(err.Error(), c.wantErr)) {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}
