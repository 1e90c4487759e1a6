// Package abilities tests the table of library abilities, and one trace through all three libraries.
//
// Run it with "make test-abilities". The table is in docs/reference/libraries.md. A row needs an expected observation
// in abilities_test.go. Each filled cell needs a scenario with the row's name, in go_scenarios_test.go,
// python/scenarios.py or the repository's typescript/test/programs/abilities/scenarios.ts.
//
// The same page has the rules for prefetched jobs. Each row has one scenario in prefetch_test.go, for all libraries.
package abilities
