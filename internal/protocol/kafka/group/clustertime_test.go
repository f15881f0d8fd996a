package group

import (
	"testing"
)

func TestOffsetsOutlastAForwardStep(t *testing.T) {
	play(t, map[string]string{"retention of the broker and of the client": `config retention=900000
			commit x partition=0 => ok
			commit x partition=1 version=4 retention=900000 => ok
			step-clock ms=86400000
			pass ms=600000
			committed x => t/0=0 "", t/1=0 ""
			pass ms=600000
			list => none`})
}
