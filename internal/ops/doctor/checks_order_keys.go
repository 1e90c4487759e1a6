package doctor

func findBlockedOrderKeys(f *Facts) (found []Finding, known bool) {
	if f.Queue == nil || f.Queue.hooks == nil { // One response of the master has both reports.
		return nil, false
	}
	for _, p := range f.Queue.orderKeys.Problems() {
		found = append(found, Finding{About: p.Task, Text: p.Text, Do: p.Remedy})
	}
	return found, true
}
