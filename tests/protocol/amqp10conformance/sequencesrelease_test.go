//go:build full

package amqp10conformance

import "testing"

func TestSequencesAgreeWithPreviousRelease(t *testing.T) { newSubject(t).CompareWithRelease(t, 200) }
