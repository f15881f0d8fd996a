package monitor

import (
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
)

// shop is a broker with some queues and topics.
type shop struct {
	*testing.T
	*fronttest.Broker
	survey *Survey
}

func newShop(t *testing.T) *shop {
	b := fronttest.New()
	t.Cleanup(b.Close)
	s := &shop{t, b, New(b, auth.NewNodes(b.Cluster(), nil), nil, nil)}
	t.Cleanup(s.survey.Close)
	return s
}

func (s *shop) define(name string, queue *core.QueueSettings) *core.Stream {
	s.Helper()
	s.Streams().Define(core.Definition{Name: name, Policy: core.Single(core.FlushLazy), Queue: queue}, func(_ *core.Stream, err error) {
		if err != nil {
			s.Error(err)
		}
	})
	s.Idle()
	return s.Streams().Lookup(name)
}

func (s *shop) publish(st *core.Stream, rs ...core.Record) {
	s.Helper()
	for i := range rs {
		_, err := front.Await(s.Context(), func(done func(core.Appended, error)) {
			s.Log().Append([]core.Append{{Stream: st.ID, Records: rs[i : i+1], To: appender(done)}})
		})
		if err != nil {
			s.Fatal(err)
		}
	}
}

func (s *shop) object(p sharing.Protocol, vhost, name string) *Object {
	s.Helper()
	all, err := s.survey.Objects(s.Context())
	if err != nil {
		s.Fatal(err)
	}
	i, found := find(all, p, vhost, name)
	if !found {
		s.Fatalf("there is no %s", name)
	}
	return all[i]
}

type appender func(core.Appended, error)

func (a appender) Appended(_ uint64, at core.Appended, err error) { a(at, err) }
