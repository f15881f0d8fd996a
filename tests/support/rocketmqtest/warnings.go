package rocketmqtest

import (
	"testing"

	"trine/internal/service/auth"
	"trine/internal/service/monitor"
)

// Warnings returns the texts of the warnings that the front end adds to the status, by their kind.
func (s *Server) Warnings(t *testing.T) map[string]string {
	t.Helper()
	source := s.Survey()
	survey := monitor.New(s.Broker, auth.NewNodes(s.Broker.Cluster(), nil), []monitor.Source{source}, nil)
	defer survey.Close()
	warnings, err := source.(monitor.Inspector).Inspect(t.Context(), survey)
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{}
	for _, w := range warnings {
		texts[w.Kind] = w.Text
	}
	return texts
}
