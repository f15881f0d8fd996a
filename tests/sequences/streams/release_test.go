//go:build full

package streams

import "testing"

func TestSequencesAgreeWithPreviousRelease(t *testing.T) { subject.CompareWithRelease(t, 200) }
