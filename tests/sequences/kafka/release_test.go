//go:build full

package kafka

import "testing"

func TestSequencesAgreeWithPreviousRelease(t *testing.T) { newSubject(true).CompareWithRelease(t, 200) }
