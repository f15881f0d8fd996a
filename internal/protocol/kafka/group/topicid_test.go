package group

import "testing"

func TestTopicIDOfAnOffsetDoesNotSurviveARestore(t *testing.T) {
	committed := offset{stamp: 1000, expires: -1, topicID: TopicID{7}}
	r := offsetRecord("g", place{"t", 0}, &committed, 1000)
	if o, _ := readOffset(0, &r); o.topicID != committed.topicID {
		t.Errorf("loaded topic ID %x, want %x", o.topicID, committed.topicID)
	}
	r.Value = offsetRecord("g", place{"t", 0}, &offset{stamp: 2000, expires: -1}, 2000).Value
	if o, _ := readOffset(0, &r); o.topicID != (TopicID{}) {
		t.Errorf("restored topic ID %x, want none", o.topicID)
	}
}
