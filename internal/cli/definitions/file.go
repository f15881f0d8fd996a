package definitions

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"trine/internal/cli/term"
	"trine/internal/service/definitions"
	"trine/internal/util/textfile"
)

// read returns the sections of a file, in which it has replaced each password_file with the password.
func read(name string) (sections map[string]any, err error) {
	var text []byte
	dir := filepath.Dir(name)
	if name == "-" {
		name = "the standard input"
		text, err = textfile.ReadAll(os.Stdin, name, definitions.SizeMax)
	} else {
		text, err = textfile.Read(name, definitions.SizeMax)
	}
	if err != nil {
		return nil, err
	}
	parse := parseYAML
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		parse = parseJSON
	}
	document, err := parse(text)
	sections, isObject := document.(map[string]any)
	switch {
	case err != nil:
	case !isObject:
		err = errors.New(`expected sections such as "users:" or "queues:"`)
	default:
		err = readPasswords(sections, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return sections, nil
}

func parseJSON(text []byte) (document any, err error) {
	err = jsonv2.Unmarshal(text, new(jsontext.Value)) // unlike the decoder below, it refuses repeated names
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return nil, fmt.Errorf("line %d: invalid JSON: %w", 1+bytes.Count(text[:syntax.ByteOffset], []byte("\n")), syntax.Err)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	err = cmp.Or(err, d.Decode(&document))
	return document, err
}

func parseYAML(text []byte) (document any, err error) {
	var root, next yaml.Node
	d := yaml.NewDecoder(bytes.NewReader(text))
	if err := d.Decode(&root); err == io.EOF {
		return nil, errors.New("the file is empty")
	} else if err != nil {
		return nil, explainYAML(err)
	}
	for err = d.Decode(&next); err == nil; err = d.Decode(&next) {
		if next.Content[0].Tag != "!!null" { // a separator at the end is harmless
			return nil, fmt.Errorf("line %d: a second YAML document begins; merge its sections into the first", next.Line)
		}
	}
	if err != io.EOF {
		return nil, err
	}
	keepAsText(&root)
	err = root.Decode(&document)
	return document, err
}

// explainYAML adds the usual cause to the parser's least helpful errors.
func explainYAML(err error) error {
	for message, hint := range map[string]string{
		"cannot start any token":         "indent with spaces instead of tabs, and quote a value that starts with @, % or `",
		"expected alphabetic or numeric": `quote a value that starts with * or &, as in name: "*"`,
		"unknown anchor":                 `quote a value that starts with *, as in routing_key: "*.eu"`,
	} {
		if strings.Contains(err.Error(), message) {
			return fmt.Errorf("%w; %s", err, hint)
		}
	}
	return err
}

// keepAsText marks the scalars as strings that YAML would silently change: keys, dates, and numbers such as 0123 or 1.10.
func keepAsText(n *yaml.Node) {
	for i, child := range n.Content {
		isKey := n.Kind == yaml.MappingNode && i%2 == 0 && child.Tag != "!!merge"
		if child.Kind == yaml.ScalarNode && (isKey || child.Tag == "!!timestamp" || !survivesAsNumber(child)) {
			child.Tag = "!!str"
		}
		keepAsText(child)
	}
}

// survivesAsNumber reports whether a scalar is not a number, or is written as JSON would write it, apart from "_" and ".0".
func survivesAsNumber(n *yaml.Node) bool {
	var number any
	if n.Tag != "!!int" && n.Tag != "!!float" || n.Decode(&number) != nil {
		return true
	}
	encoded, _ := json.Marshal(number) // nothing for an infinite one
	return string(encoded) == strings.TrimSuffix(strings.ReplaceAll(n.Value, "_", ""), ".0")
}

// readPasswords replaces the field password_file of each user. A relative path begins in dir.
func readPasswords(sections map[string]any, dir string) (err error) {
	users, _ := sections["users"].([]any) // the node reports another type
	for _, entry := range users {
		user, _ := entry.(map[string]any)
		value, present := user["password_file"]
		if !present {
			continue
		}
		name, _ := value.(string)
		if _, both := user["password"]; both || name == "" {
			return fmt.Errorf("user %q: password_file must be the name of a file, and excludes password", fmt.Sprint(user["name"]))
		}
		if !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
		delete(user, "password_file")
		if user["password"], err = term.PasswordFile(name); err == nil && user["password"] == "" {
			err = fmt.Errorf("%s has no password", name)
		}
		if err != nil {
			return fmt.Errorf("user %q: %w", fmt.Sprint(user["name"]), err)
		}
	}
	return nil
}

// toYAML converts a document, and keeps the order of its fields.
func toYAML(document jsontext.Value) ([]byte, error) {
	root, err := yamlNode(jsontext.NewDecoder(bytes.NewReader(document)))
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	e := yaml.NewEncoder(&text)
	e.SetIndent(2)
	err = errors.Join(e.Encode(root), e.Close())
	return text.Bytes(), err
}

func yamlNode(d *jsontext.Decoder) (*yaml.Node, error) {
	token, err := d.ReadToken()
	if err != nil {
		return nil, err
	}
	n := &yaml.Node{Kind: yaml.ScalarNode, Value: token.String()}
	switch token.Kind() {
	case '"':
		n.Tag = "!!str"
		if strings.Contains(n.Value, "\n") || n.Value == "<<" { // a block would lose leading spaces
			n.Style = yaml.DoubleQuotedStyle
		}
	case '{', '[':
		n = &yaml.Node{Kind: map[jsontext.Kind]yaml.Kind{'{': yaml.MappingNode, '[': yaml.SequenceNode}[token.Kind()]}
		for d.PeekKind() != '}' && d.PeekKind() != ']' {
			child, err := yamlNode(d)
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, child)
		}
		_, err = d.ReadToken()
	}
	return n, err
}
