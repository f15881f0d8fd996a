//go:build full

package mqttconformance

import "testing"

func TestSequencesAgreeWithPreviousRelease(t *testing.T) { subject.CompareWithRelease(t, 200) }
