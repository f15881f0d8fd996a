package messages

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"testing"

	"trine/internal/core"
	"trine/internal/service/auth"
)

// Nodes of earlier releases send and expect these responses.
func TestQueueQueryKeepsTheFormatsOfBothRoutes(t *testing.T) {
	s := newShop(t)
	st := s.define("amqp/q/%2F/q", &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1})
	s.publish(st, make([]core.Record, 3)...)
	s.Queue().Attach(core.Attach{Stream: st.ID, Consumer: 1, Messages: 1}, hands{}, func(error) {})
	s.Idle()
	for backup, want := range map[bool]string{
		false: `{"unsettled":[{"From":0,"To":2}],"lent":[{"From":0,"To":0}],"known":3}`,
		true:  `{"known":3,"ranges":[[0,2]]}`,
	} {
		other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, want) }))
		defer other.Close()
		nodes := auth.NewNodes(s.Cluster(), func(core.NodeID) (net.Conn, error) { return net.Dial("tcp", other.Listener.Addr().String()) })
		defer nodes.Close()
		q := QueueQuery{Core: s.Broker, Nodes: nodes, Route: "/?", RangesMax: 10, Backup: backup}

		response, err := q.Answer(t.Context(), url.Values{"stream": {strconv.Itoa(int(st.ID))}, "from": {"0"}})
		if got, _ := json.Marshal(response); err != nil || string(got) != want {
			t.Errorf("got response %s (%v), want %s", got, err, want)
		}
		state, err := q.Ask(t.Context(), core.NodeInfo{}, st.ID, 0)
		if err != nil || state.Known != 3 || len(state.Unsettled) != 1 || state.Unsettled[0] != (core.OffsetRange{To: 2}) {
			t.Errorf("decoded %s as %+v (%v)", want, state, err)
		}
	}
}
