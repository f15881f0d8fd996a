// Package operation separates the planning of an administrative change from its execution.
//
// Each administrative action is one function that validates a typed request, reads the cluster's state, and returns an
// [Op]. It changes nothing. A protocol's own API, Trine's HTTP API and a file of definitions all call that function,
// and then either show [Op.Plan] or call [Op.Apply].
//
//	request ──▶ validate ──▶ Op ──┬──▶ Plan    what would change, and what would be lost
//	                              └──▶ Apply   runs the steps in order
//
// An Op consists of steps. Each step is repeatable, and checks its own preconditions again if the cluster can have
// changed since it was planned. If a step fails, a [PartialError] lists the changes of the earlier ones.
package operation
