package driver

import (
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
)

// replicaCore is a node whose replicas have a fixed survey.
type replicaCore struct {
	front.Core
	log surveyedLog
}

type surveyedLog struct {
	front.Log
	survey core.Survey
}

func (c replicaCore) Log() front.Log { return c.log }

func (l surveyedLog) Survey(_ core.SurveyAsk, done func(core.Survey, error)) { done(l.survey, nil) }

func TestOnlyAnUpToDateLeaderOmitsTheMarkerOfAFencedPartition(t *testing.T) {
	for name, c := range map[string]struct {
		survey core.Survey
		want   int16
	}{
		"follower":   {core.Survey{Committed: 5, End: 5}, errcode.NotLeaderForPartition},
		"new leader": {core.Survey{Leads: true, Committed: 4, End: 5}, errcode.NotEnoughReplicas},
		"leader":     {core.Survey{Leads: true, Committed: 5, End: 5}, errcode.UnknownTopicOrPartition},
	} {
		d := &Desk{cfg: Config{Core: replicaCore{log: surveyedLog{survey: c.survey}}}}
		var got txn.Marked
		d.markReadOnly(&core.Stream{Definition: core.Definition{Role: core.RoleFenced}}, 7, func(m txn.Marked) { got = m })
		if got.Code != c.want {
			t.Errorf("%s: got code %d, want %d", name, got.Code, c.want)
		}
	}
}
