//go:build full && long

package mqttconformance

import "testing"

func TestSequencesAgreeWithPreviousRelease(t *testing.T) { subject.CompareWithRelease(t, 200) }
