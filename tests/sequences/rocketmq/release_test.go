//go:build full

package rocketmq

import "testing"

func TestSequencesAgreeWithPreviousRelease(t *testing.T) { subject.CompareWithRelease(t, 200) }
