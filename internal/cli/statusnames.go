package cli

import (
	"cmp"
	"slices"

	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/util/english"
)

// objectOf returns what clients call the stream with a full name.
func objectOf(name string, isQueue bool) sharing.Object {
	st := core.Stream{Definition: core.Definition{Name: name}}
	if isQueue {
		st.Queue = &core.QueueSettings{}
	}
	return sharing.ObjectOf(&st)
}

func isInternal(s health.Stream) bool { return objectOf(s.Name, s.Queue).Internal }

// stateOwners maps each protocol to the label of its internal streams. Among RabbitMQ's protocols, only MQTT has any.
var stateOwners = map[string]string{"amqp": "MQTT", "kafka": "Kafka", "rocketmq": "RocketMQ", "": "Trine"}

// separateInternal moves the internal streams of each state to rows without a kind, after the user's queues and topics.
// They share a row only if the reason and the forecast are equal. They are named on request, or if they have lost data.
func separateInternal(looks []health.Look, withNames bool) (rows []health.Look) {
	var internal []health.Look
	for i, l := range looks {
		own := l
		own.Count -= l.Internal
		own.Names = l.Names[:min(len(l.Names), own.Count)]
		if own.Count > 0 {
			rows = append(rows, own)
		}
		if l.Internal > 0 {
			l.Kind, l.VHost, l.Count, l.Names = "", "", l.Internal, l.Names[len(own.Names):]
			internal = append(internal, l)
		}
		if i+1 == len(looks) || looks[i+1].State != l.State {
			if !withNames && l.State != "damaged" {
				internal = summarizeInternal(internal)
			}
			rows, internal = append(rows, internal...), nil
		}
	}
	return rows
}

// summarizeInternal returns one row, such as "Kafka and MQTT state", for each reason and forecast. Deleted queues
// keep their own rows, because they contain the user's messages.
func summarizeInternal(looks []health.Look) (rows []health.Look) {
	var remnants []health.Look
	for _, l := range looks {
		if l.Protocol == "" && slices.ContainsFunc(l.Names, isRemnant) {
			l.Names, l.Count = []string{"dead letters of " + english.Count(l.Count, "deleted queue")}, 1
			remnants = append(remnants, l)
			continue
		}
		i := slices.IndexFunc(rows, func(row health.Look) bool { return row.Why == l.Why && row.Then == l.Then })
		if i < 0 {
			i, rows = len(rows), append(rows, health.Look{State: l.State, Why: l.Why, Then: l.Then, Count: 1})
		}
		rows[i].Names = append(rows[i].Names, cmp.Or(stateOwners[l.Protocol], l.Protocol))
	}
	for i := range rows {
		slices.Sort(rows[i].Names)
		rows[i].Names = []string{interop.Words(slices.Compact(rows[i].Names), "and") + " state"}
	}
	return append(remnants, rows...)
}

func isRemnant(name string) bool {
	_, ok := core.ParseRemnant(name)
	return ok
}
