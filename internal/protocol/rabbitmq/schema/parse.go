package schema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/agnivade/levenshtein"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/util/textfile"
)

// Sections are the lists that a definitions file can contain.
var Sections = []string{"users", "vhosts", "permissions", "topic_permissions", "exchanges",
	"global_parameters", "policies", "parameters", "queues", "bindings"}

// ErrNoObject is returned by Parse for input that is not a JSON object.
var ErrNoObject = errors.New("expected a JSON object, as exported by GET /api/definitions")

// SyntaxError reports where a definitions file stops being valid JSON.
type SyntaxError struct {
	Line, Column int
	Cause        string
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("invalid JSON at line %d, column %d: %s", e.Line, e.Column, e.Cause)
}

// Parse parses a definitions file. It rejects JSON that would import as nothing or only in part:
// a saved error response, another kind of document, a misspelled section, or several documents in one file.
func Parse(file []byte) (object, error) {
	file, err := io.ReadAll(textfile.NewReader(bytes.NewReader(file)))
	if err != nil {
		return nil, err
	}
	if !bytes.HasPrefix(bytes.TrimSpace(file), []byte("{")) {
		return nil, ErrNoObject
	}
	for at := 0; at < len(file); { // the decoder would replace such bytes, and so rename objects
		r, size := utf8.DecodeRune(file[at:])
		if r == utf8.RuneError && size == 1 {
			return nil, syntaxError(file, at, "invalid UTF-8")
		}
		at += size
	}
	var o object
	var syntax *json.SyntaxError
	d := json.NewDecoder(bytes.NewReader(file))
	d.UseNumber()
	switch err := d.Decode(&o); {
	case errors.As(err, &syntax):
		return nil, syntaxError(file, int(syntax.Offset)-1, syntax.Error())
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, syntaxError(file, len(file), "unexpected end of file")
	case err != nil:
		return nil, err
	}
	if rest := bytes.TrimLeft(file[d.InputOffset():], " \t\r\n"); len(rest) > 0 {
		return nil, syntaxError(file, len(file)-len(rest), "unexpected text after the definitions")
	}
	return o, checkSections(o)
}

func syntaxError(file []byte, offset int, cause string) error {
	before := file[:max(offset, 0)]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return &SyntaxError{Line: bytes.Count(before, []byte("\n")) + 1, Column: utf8.RuneCount(line) + 1, Cause: cause}
}

// checkSections allows unknown keys beside the sections, because each RabbitMQ release adds some.
func checkSections(o object) error {
	keys := slices.Sorted(maps.Keys(o))
	for _, key := range keys {
		if _, isList := o[key].([]any); !isList || slices.Contains(Sections, key) {
			continue
		}
		for _, section := range Sections {
			if levenshtein.ComputeDistance(strings.ToLower(key), section) <= 2 {
				return fmt.Errorf("unknown section %q (did you mean %q?)", key, section)
			}
		}
	}
	known := func(key string) bool {
		return slices.Contains(Sections, key) || key == "rabbit_version" || key == "rabbitmq_version"
	}
	switch {
	case len(keys) == 0 || slices.ContainsFunc(keys, known):
		return nil
	case apijson.Text(o, "error") != "":
		return fmt.Errorf("the file contains an HTTP error response (%q, %q) instead of definitions; export them again",
			apijson.Text(o, "error"), apijson.Text(o, "reason"))
	}
	return fmt.Errorf("no definitions found: expected at least one of the keys %s", strings.Join(Sections, ", "))
}
