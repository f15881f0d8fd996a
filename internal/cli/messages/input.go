package messages

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"strings"
	"unicode/utf8"

	"trine/internal/core"
	"trine/internal/service/bulk"
	"trine/internal/util/textfile"
)

// input turns standard input or files into messages.
type input struct {
	formatFlags
	files                 []string
	body                  *string // replaces the content of the only file
	tombstones, skipEmpty bool
	overridePartition     bool // the template's partition also applies to JSON lines that have one
	bytesMax              int

	template   bulk.Message    // the values of the flags
	attributes bulk.Attributes // the template's, decoded

	jsonLine    bytes.Reader
	jsonDecoder *json.Decoder // reads jsonLine; a new one for each line would be much slower
}

// emitFunc receives a message and its number in the input, starting at 1. The message is valid during the call.
type emitFunc func(m *bulk.Message, number int)

// place returns the name of a message's position in the input.
func (in *input) place(number int) string {
	switch {
	case in.body != nil:
		return "message 1"
	case len(in.files) > 0:
		return fmt.Sprintf("file %q", in.files[number-1])
	case len(in.delimiter) == 0 || string(in.delimiter) == "\n":
		return fmt.Sprintf("line %d", number)
	}
	return fmt.Sprintf("message %d", number)
}

// read emits the messages before the first invalid one. If there is one, read returns its number and an error.
func (in *input) read(interrupted context.Context, emit emitFunc) (number int, err error) {
	if len(in.files) > 0 {
		return in.readFiles(interrupted, emit)
	}
	parse := in.parseRaw
	if in.format == formatJSON {
		parse = in.parseJSON
	}
	scanner, number := in.newScanner(guardEOF(interrupted, os.Stdin, cmp.Or(string(in.delimiter), "\n"))), 1
	var m bulk.Message
	for ; scanner.Scan(); number++ {
		m = in.template
		skip, err := parse(scanner.Bytes(), &m)
		if err == nil && m.Size() > in.bytesMax {
			err = in.tooLarge()
		}
		if err != nil {
			return number, err
		}
		if !skip {
			emit(&m, number)
		}
	}
	if errors.Is(scanner.Err(), bufio.ErrTooLong) {
		return number, in.tooLarge()
	}
	return number, scanner.Err()
}

func (in *input) tooLarge() error {
	return fmt.Errorf("the message exceeds the node's request size limit of %d bytes", in.bytesMax)
}

func (in *input) readFiles(interrupted context.Context, emit emitFunc) (number int, err error) {
	for i, name := range in.files {
		m := in.template
		if in.body != nil {
			m.Body = append([]byte{}, *in.body...)
		} else {
			m.Body, err = readFile(interrupted, name, in.bytesMax)
		}
		if err == nil && m.Size() > in.bytesMax {
			err = in.tooLarge()
		}
		if err != nil {
			return i + 1, err
		}
		emit(&m, i+1)
	}
	return 0, nil
}

// readFile returns up to limit bytes of a file, or of standard input if the name is "-".
func readFile(interrupted context.Context, name string, limit int) ([]byte, error) {
	f := os.Stdin
	if name != "-" {
		var err error
		if f, err = os.Open(name); err != nil {
			return nil, err
		}
		defer f.Close()
	}
	return io.ReadAll(io.LimitReader(guardEOF(interrupted, f, ""), int64(limit)))
}

// newScanner splits r at the delimiter. Without one, r is text, and is split into lines.
func (in *input) newScanner(r io.Reader) *bufio.Scanner {
	if len(in.delimiter) == 0 {
		return textfile.NewLineScanner(r, in.bytesMax)
	}
	scanner, searched := bufio.NewScanner(r), 0
	scanner.Buffer(make([]byte, 256<<10), in.bytesMax)
	scanner.Split(func(data []byte, atEOF bool) (advance int, token []byte, err error) {
		switch i := bytes.Index(data[searched:], in.delimiter); {
		case i >= 0:
			advance, token = searched+i+len(in.delimiter), data[:searched+i]
		case atEOF && len(data) > 0 && scanner.Err() == nil: // a read error must not produce a truncated message
			advance, token = len(data), data
		default:
			searched = max(0, len(data)-len(in.delimiter)+1)
			return 0, nil, nil
		}
		searched = 0
		return advance, token, nil
	})
	return scanner
}

func (in *input) parseRaw(text []byte, m *bulk.Message) (skip bool, err error) {
	if len(text) == 0 && in.skipEmpty {
		return true, nil
	}
	m.Body = text
	if len(in.keyDelimiter) > 0 {
		var found bool
		if m.Key, m.Body, found = bytes.Cut(text, in.keyDelimiter); !found && len(bytes.TrimSpace(text)) == 0 {
			return true, nil
		} else if !found {
			return false, fmt.Errorf("the key delimiter %q is missing; start with it to send a message without a key", in.keyDelimiter)
		}
		if len(m.Key) == 0 {
			m.Key = nil
		}
	}
	if len(m.Body) == 0 && in.tombstones {
		m.Body = nil
	}
	return false, nil
}

// jsonMessage is a line of --format json. bulk.Message.AppendJSON writes the same fields.
type jsonMessage struct {
	Partition  *int        `json:"partition"`
	Offset     *int64      `json:"offset"` // informational
	At         *core.Stamp `json:"at"`
	Key        *string     `json:"key"`
	KeyBase64  []byte      `json:"key_base64"`
	Body       *string     `json:"body"`
	BodyBase64 []byte      `json:"body_base64"`
	bulk.Attributes
}

const jsonExample = `expected an object such as {"key": "k", "body": "text"}; to send each line as a body, omit --format json`

func (in *input) parseJSON(line []byte, m *bulk.Message) (skip bool, err error) {
	if line = bytes.TrimSpace(line); len(line) == 0 {
		return true, nil
	}
	j, err := in.decodeJSON(line)
	if err != nil {
		return false, err
	}
	if m.Body = j.BodyBase64; j.Body != nil {
		m.Body = append([]byte{}, *j.Body...)
	}
	if m.Key == nil && j.Key != nil {
		m.Key = append([]byte{}, *j.Key...)
	} else if m.Key == nil {
		m.Key = j.KeyBase64
	}
	if j.Partition != nil && !in.overridePartition {
		m.Partition = *j.Partition
	}
	if j.At != nil {
		m.Time = *j.At
	}
	for name := range in.attributes.Headers {
		delete(j.HeaderTypes, name)
	}
	a := bulk.Attributes{Headers: merge(j.Headers, in.attributes.Headers), Properties: merge(j.Properties, in.attributes.Properties),
		RoutingKey: cmp.Or(in.attributes.RoutingKey, j.RoutingKey), Exchange: j.Exchange, System: j.System, HeaderTypes: j.HeaderTypes}
	m.Attributes, err = a.Encode()
	return false, err
}

func (in *input) decodeJSON(line []byte) (*jsonMessage, error) {
	if !utf8.Valid(line) {
		return nil, errors.New("invalid JSON: the text is not UTF-8; convert it, or use body_base64 for binary data")
	}
	if in.jsonDecoder == nil {
		in.jsonDecoder = json.NewDecoder(&in.jsonLine)
		in.jsonDecoder.UseNumber()
		in.jsonDecoder.DisallowUnknownFields()
	}
	in.jsonLine.Reset(line)
	d, start := in.jsonDecoder, in.jsonDecoder.InputOffset()
	const unset = "\xff"                // no JSON string decodes to this
	j := &jsonMessage{Body: new(unset)} // null sets the pointer to nil
	var typeErr *json.UnmarshalTypeError
	switch err := d.Decode(j); {
	case errors.As(err, &typeErr) && typeErr.Field != "":
		return nil, fmt.Errorf("invalid JSON message: field %q cannot be a JSON %s; %s", typeErr.Field, typeErr.Value, jsonExample)
	case typeErr != nil:
		return nil, fmt.Errorf("invalid JSON message: got a JSON %s; %s", typeErr.Value, jsonExample)
	case err == io.ErrUnexpectedEOF:
		return nil, errors.New("invalid JSON message: the line ends inside an object; each message must be on one line (jq -c does that)")
	case err != nil:
		return nil, fmt.Errorf("invalid JSON message: %s; %s", strings.TrimPrefix(err.Error(), "json: "), jsonExample)
	case int(d.InputOffset()-start) < len(line):
		return nil, errors.New("invalid JSON message: unexpected text after the object; each message must be on its own line")
	}
	hasBody := j.Body == nil || *j.Body != unset
	switch {
	case hasBody == (j.BodyBase64 != nil):
		return nil, errors.New(`invalid JSON message: exactly one of body and body_base64 is required; "body": null is a tombstone`)
	case j.Key != nil && j.KeyBase64 != nil:
		return nil, errors.New("invalid JSON message: key and key_base64 cannot be combined")
	case j.Partition != nil && (*j.Partition < 0 || *j.Partition > math.MaxInt32) || j.At != nil && *j.At < 0:
		return nil, errors.New("invalid JSON message: partition or at is out of range")
	case !hasBody:
		j.Body = nil
	}
	return j, nil
}

// merge adds the entries of override to base, which it may modify.
func merge(base, override map[string]any) map[string]any {
	if base == nil {
		return override
	}
	maps.Copy(base, override)
	return base
}
