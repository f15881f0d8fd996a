package catalog

import (
	"cmp"
	"strings"

	"trine/internal/core"
)

// protects returns why a link forbids a change, or the zero Result. See core.ReadOnlyKey and core.Change.Copied.
func (d *draft) protects(ch *core.Change) Result {
	if ch.Copied || ch.Check || !d.c.has(ruleLinks) {
		return Result{}
	}
	if ch.Stream != "" && (ch.Alter == nil || ch.To != "") && d.stream(ch.Stream).role != core.RoleOwn {
		return refused(core.NotWritable, ch.Stream, "it belongs to a link and cannot be deleted or renamed")
	}
	readOnly, found := d.c.documents.Get(core.ReadOnlyKey)
	if !found {
		return Result{}
	}
	name, owned := d.subject(ch)
	if (owned || Exempts(readOnly.Value, name)) && (ch.To == "" || Exempts(readOnly.Value, ch.To)) {
		return Result{}
	}
	return refused(core.NotWritable, cmp.Or(ch.To, name), "this cluster is not the primary; make the change on the primary")
}

// subject returns the name that a change concerns, and whether it affects only what has an owner.
func (d *draft) subject(ch *core.Change) (name string, owned bool) {
	none := core.Owner{}
	switch {
	case ch.Define != nil:
		return ch.Define.Name, ch.Define.Owner != none
	case ch.Stream != "":
		return ch.Stream, d.stream(ch.Stream).owned
	}
	old, exists := d.c.documents.Get(ch.Key)
	return ch.Key, (!exists || old.Owner != none) && (ch.Value == nil || ch.Owner != none)
}

// Exempts reports whether a name stays writable while the document core.ReadOnlyKey has the given value.
// The documents in which nodes describe themselves always do.
func Exempts(readOnly []byte, name string) bool {
	for prefix := range strings.SplitSeq(string(readOnly), "\n") {
		if prefix != "" && strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return strings.HasPrefix(name, supportPrefix)
}

// ReadOnly reports whether a link restricts changes to the metadata. See core.ReadOnlyKey.
func (c *Catalog) ReadOnly() bool {
	_, found := c.documents.Get(core.ReadOnlyKey)
	return found
}
