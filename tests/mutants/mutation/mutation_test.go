package mutation

import "testing"

// A switch that is off must equal its operator, and one that is on must equal the mutated operator.
func TestSwitchesReplaceTheirOperators(t *testing.T) {
	const off, on = 0, 1
	enabled[on] = true
	for a := 1; a <= 4; a++ {
		for b := 1; b <= 4; b++ {
			p, q := a > 2, func() bool { return b > 2 }
			for name, results := range map[string][4]any{
				"Replace":        {Replace(off, p, q()), p, Replace(on, p, q()), q()},
				"Keep":           {Keep(off), true, Keep(on), false},
				"Negate":         {Negate(off, p), p, Negate(on, p), !p},
				"Less":           {Less(off, a, b), a < b, Less(on, a, b), a <= b},
				"LessOrEqual":    {LessOrEqual(off, a, b), a <= b, LessOrEqual(on, a, b), a < b},
				"Greater":        {Greater(off, a, b), a > b, Greater(on, a, b), a >= b},
				"GreaterOrEqual": {GreaterOrEqual(off, a, b), a >= b, GreaterOrEqual(on, a, b), a > b},
				"And":            {And(off, p, q), p && q(), And(on, p, q), p || q()},
				"Or":             {Or(off, p, q), p || q(), Or(on, p, q), p && q()},
				"Add":            {Add(off, a, b), a + b, Add(on, a, b), a - b},
				"Subtract":       {Subtract(off, a, b), a - b, Subtract(on, a, b), a + b},
				"Multiply":       {Multiply(off, a, b), a * b, Multiply(on, a, b), a / b},
				"Divide":         {Divide(off, a, b), a / b, Divide(on, a, b), a * b},
				"Remainder":      {Remainder(off, a, b), a % b, Remainder(on, a, b), a * b},
			} {
				if results[0] != results[1] || results[2] != results[3] {
					t.Errorf("%s with %d and %d: off, original, on, mutated = %v", name, a, b, results)
				}
			}
		}
	}
}
