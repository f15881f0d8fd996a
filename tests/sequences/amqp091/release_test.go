//go:build full && long

package amqp091

import "testing"

func TestSequencesAgreeWithPreviousRelease(t *testing.T) { subject.CompareWithRelease(t, 200) }
