package httpjson

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

func TestMessageOmitsRedundantKind(t *testing.T) {
	notEmpty := core.Fail("restore", core.Exist, "the cluster is not empty")
	for want, err := range map[string]error{
		"restore: the cluster is not empty":           notEmpty,
		"node 2: restore: the cluster is not empty":   fmt.Errorf("node 2: %w", notEmpty),
		`copy "a": restore: the cluster is not empty`: &core.Error{Op: "copy", Name: "a", Kind: core.Invalid, Err: notEmpty},
		`find stream "a": not found`:                  &core.Error{Op: "find stream", Name: "a", Kind: core.NotExist},
		"append: outcome unknown: timed out":          core.Fail("append", core.Unknown, "timed out"),
		"back up: an anonymous client may not read group \"g\"; to allow it: trine acl allow ANONYMOUS --group g": fmt.Errorf("back up: %w",
			new(auth.Snapshot).Check(auth.Principal{}, auth.Need{Resource: auth.Resource{Type: auth.Group, Name: "g"}, Op: auth.Read})),

		"write topic: no access rule allows this operation": core.Fail("write topic", core.Denied, "%s", auth.NothingSaid),
		`"1" is not the confirmation of a plan`:             new(operation.Plan).Check("1"),
		"this node has no majority":                         core.Fail("read cluster metadata", core.Unavailable, "this node has no majority"),
		"connection reset":                                  errors.New("connection reset"),
		"the cluster has no quorum (no metadata leader is elected); see trine status": core.Fail("read cluster metadata",
			core.NoLeader, "no metadata leader is elected"),
	} {
		if got := Message(err); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestDecodeErrorsUseJSONTerms(t *testing.T) {
	type Named struct {
		Name string `json:"name"`
	}
	var request struct {
		Named
		Partitions int16              `json:"partitions"`
		Nodes      []uint8            `json:"nodes"`
		Settings   map[string]*string `json:"settings"`
		Force      *bool              `json:"force"`
	}
	for body, want := range map[string]string{
		``:                      "the body is empty; expected a JSON object",
		`{`:                     "invalid JSON: unexpected end of input",
		`{x`:                    "invalid JSON at byte 2: invalid character 'x' looking for beginning of object key string",
		`[]`:                    "the body must be an object",
		`{"color":1}`:           `unknown field "color"`,
		`{"name":1}`:            `"name" must be a string`,
		`{"partitions":"4"}`:    `"partitions" must be a number`,
		`{"partitions":1.5}`:    `"partitions" must be an integer of at most 32767`,
		`{"nodes":1}`:           `"nodes" must be an array`,
		`{"nodes":[-1]}`:        `"nodes.0" must be an integer from 0 to 255`,
		`{"settings":{"ms":1}}`: `"settings.ms" must be a string`,
		`{"force":1}`:           `"force" must be true or false`,
	} {
		err := Decode(strings.NewReader(body), &request)
		if core.KindOf(err) != core.Invalid || Message(err) != "parse request: "+want {
			t.Errorf("%s: got %v, want %s", body, err, want)
		}
	}
}
