// Package healthtest compares a status report with the faults that a test has injected. The simulator, the soak test and
// the test matrices share it, so they demand the same of status:
//
//   - If a client is blocked for longer than [BlockedLimit], status is not OK and names a real fault: [Faults.CheckBlocked].
//   - Status names no fault that does not exist: [Faults.CheckCauses].
//   - If nothing is wrong, status is OK: [CheckHealthy].
package healthtest
