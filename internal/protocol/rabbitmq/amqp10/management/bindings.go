package management

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
)

func checkBinding(b model.Binding) error {
	return cmp.Or(checkName(b.Source), checkName(b.Destination), checkKey(b.Key))
}

func (r *request) postBinding() error {
	var b model.Binding
	err := r.decodeBody(fields{"source": &b.Source, "destination_queue": &b.Destination,
		"destination_exchange": &b.Destination, "binding_key": &b.Key, "arguments": &b.Arguments})
	if err != nil {
		return err
	}
	_, b.ToQueue = r.body.Get("destination_queue")
	_, toExchange := r.body.Get("destination_exchange")
	if _, hasSource := r.body.Get("source"); !hasSource || b.ToQueue == toExchange {
		return errorf(statusBadRequest, "a binding requires source, and either destination_queue or destination_exchange")
	}
	if err := checkBinding(b); err != nil {
		return err
	}
	r.channel.Bind(b, r.finish)
	return nil
}

func (r *request) getBindings() error {
	query, err := url.ParseQuery(r.query)
	if err != nil || !query.Has("src") || !query.Has("key") || query.Has("dstq") == query.Has("dste") {
		return errorf(statusBadRequest, "invalid query %.100q: it requires src, key, and either dstq or dste", r.query)
	}
	b := model.Binding{Source: query.Get("src"), Destination: query.Get("dstq") + query.Get("dste"),
		ToQueue: query.Has("dstq"), Key: query.Get("key")}
	if err := checkBinding(b); err != nil {
		return err
	}
	r.channel.FindBindings(b, func(found []model.Binding, err error) {
		if err != nil {
			r.fail(err)
			return
		}
		list, start := encoding.BeginCompound(nil)
		for _, b := range found {
			list = appendBinding(list, b)
		}
		r.respond(statusOK, encoding.EndList(list, start, len(found)))
	})
	return nil
}

var bindingSegment = regexp.MustCompile(`^src=([^;]*);dst([qe])=([^;]*);key=([^;]*);args=([-\w]*)$`)

func (r *request) deleteBinding() error {
	parts := bindingSegment.FindStringSubmatch(r.segment)
	valid := parts != nil
	for i := 1; valid && i < len(parts); i++ {
		var err error
		parts[i], err = url.PathUnescape(parts[i])
		valid = err == nil
	}
	if !valid {
		return errorf(statusBadRequest, "invalid binding path %.100q: use the location from GET /bindings", r.segment)
	}
	b, hash := model.Binding{Source: parts[1], ToQueue: parts[2] == "q", Destination: parts[3], Key: parts[4]}, parts[5]
	if err := checkBinding(b); err != nil {
		return err
	}
	r.channel.FindBindings(b, func(found []model.Binding, err error) {
		if i := slices.IndexFunc(found, func(b model.Binding) bool { return argumentsHash(b) == hash }); i >= 0 {
			r.channel.Unbind(found[i], r.finish)
		} else {
			if err != nil {
				r.channel.Client().Auditor().RecordBinding("binding.delete", b, err)
			}
			r.finish(err)
		}
	})
	return nil
}

// argumentsHash distinguishes bindings that differ only in their arguments. It is empty if there are none.
func argumentsHash(b model.Binding) string {
	if len(b.Arguments) == 0 {
		return ""
	}
	sum := sha256.Sum256(b.Arguments)
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// escape percent-encodes everything except unreserved characters.
func escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

func appendBinding(list []byte, b model.Binding) []byte {
	kind := "exchange"
	if b.ToQueue {
		kind = "queue"
	}
	location := fmt.Sprintf("/bindings/src=%s;dst%c=%s;key=%s;args=%s",
		escape(b.Source), kind[0], escape(b.Destination), escape(b.Key), argumentsHash(b))
	return appendMap(list, entry{"source", text(b.Source)}, entry{"destination_" + kind, text(b.Destination)},
		entry{"binding_key", text(b.Key)}, entry{"arguments", encodeArguments(b.Arguments)},
		entry{"location", text(location)})
}
