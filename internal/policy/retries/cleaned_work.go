package retries

import "cmp"

// This file finds the successful work that a plan reuses although a finally step may have removed it.

// A Reuse is a successful step, or the successful part of an array, that does not run again.
type Reuse struct {
	Node int

	// Setup and Teardown are set if the step has run after a setup that the teardown has undone, and the teardown
	// does not list the step itself.
	Setup, Teardown string
}

// Reuses returns the successful work that a plan reuses, except for finally steps. It omits a node that a teardown lists,
// because the plan repeats that node whenever its work is needed.
func Reuses(nodes []Node, plan []Decision) (reuses []Reuse) {
	setups := make([]*Node, len(nodes)) // the repeated setup that each node is, or depends on
	for i, n := range nodes {
		for _, e := range n.After {
			setups[i] = cmp.Or(setups[i], setups[e.Node])
		}
		isReused := plan[i].Action != ActionRun && n.hasSuccess() && !n.Finally && n.UndoneBy == ""
		switch setup := setups[i]; {
		case plan[i].Restores && n.Teardown != "":
			setups[i] = &nodes[i]
		case isReused && setup != nil && n.OutlivesSetup:
			reuses = append(reuses, Reuse{i, setup.Name, cmp.Or(setup.UndoneBy, setup.Teardown)})
		case isReused:
			reuses = append(reuses, Reuse{Node: i})
		}
	}
	return reuses
}
