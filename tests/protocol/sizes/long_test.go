//go:build full && long

package sizes

import "math"

const sampleSize = math.MaxInt
