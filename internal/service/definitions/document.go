package definitions

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// SizeMax limits a document, in bytes.
const SizeMax = 128 << 20

// Export returns the sections of all providers.
func Export(ctx context.Context, providers []Provider, r Request) (map[string]any, error) {
	document := map[string]any{}
	for _, p := range providers {
		sections, err := p.Export(ctx, r)
		if err != nil {
			return nil, err
		}
		maps.Copy(document, sections)
	}
	return document, nil
}

// Plan returns the steps of all providers, in their order.
func Plan(ctx context.Context, providers []Provider, r Request) (steps operation.Steps, err error) {
	var known []string
	for _, p := range providers {
		known = append(known, p.Sections()...)
	}
	slices.Sort(known)
	for _, name := range slices.Sorted(maps.Keys(r.Sections)) {
		if !slices.Contains(known, name) {
			return steps, Invalid("unknown section %q, or its protocol is disabled on this node (use %s)", name, strings.Join(known, ", "))
		}
		if string(r.Sections[name]) == "null" { // what is left in YAML if a section's entries are missing
			return steps, Invalid("section %q has no value; remove it, or write [] for an empty list", name)
		}
	}
	if len(r.Sections) == 0 {
		return steps, Invalid("the document has no sections")
	}
	r.NewPartitions = map[string]int{}
	for _, p := range providers {
		more, err := p.Plan(ctx, r)
		if err != nil {
			return steps, err
		}
		steps.Include(more)
	}
	return steps, nil
}

// Invalid returns the error for a document that cannot be applied.
func Invalid(format string, args ...any) error {
	return core.Fail("definitions", core.Invalid, format, args...)
}

// Each decodes the entries of a section like the body of a change, and passes them to visit. Its error names the entry.
func Each[T any](r Request, section string, visit func(*T) error) error {
	var entries []json.RawMessage
	if text, ok := r.Sections[section]; ok && json.Unmarshal(text, &entries) != nil {
		return Invalid("section %q must be a list", section)
	}
	for i, text := range entries {
		entry := new(T)
		err := httpjson.DecodeChange(bytes.NewReader(text), entry)
		if err == nil {
			err = visit(entry)
		}
		if err != nil {
			return Invalid("entry %d of %s: %s", i+1, section, strings.TrimPrefix(httpjson.Message(err), "parse request: "))
		}
	}
	return nil
}
