// Package doctor diagnoses current and upcoming problems in a cluster: in its servers, masters and
// workers, their machines, and its queues and schedules.
//
//	facts := doctor.Look(ctx, doctor.Config{…})    // collects facts; read-only
//	report := doctor.Examine(facts)                // runs the checks; no I/O
//	for _, f := range report.Findings {            // most urgent first
//		fmt.Println(f.Text, f.Do)
//	}
//
// Each check is a function in one of the checks_*.go files, and is registered in run_checks.go.
package doctor
