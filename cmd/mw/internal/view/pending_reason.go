package view

import "github.com/mwqueue/mw/submit"

// ReasonText says a reason in one line, with the command that changes it or tells more.
func ReasonText(r submit.Reason) string {
	remedy := remedies[r.Obstacle]
	switch {
	case r.Obstacle == submit.Held:
		remedy += " " + r.Task.Short()
	case r.Queue != "":
		remedy += " " + r.Queue
	case r.Task != "":
		remedy = "mw explain " + r.Task.Short()
	case r.Obstacle == submit.NoWorker && r.Worker != "":
		remedy = "mw undrain " + r.Worker
	}
	if remedy == "" {
		return r.Text
	}
	return r.Text + " (" + remedy + ")"
}

// remedies are the commands that remove an obstacle, or tell more of it.
var remedies = map[submit.Obstacle]string{
	submit.NoMaster:    "mw master",
	submit.NoWorker:    "mw worker",
	submit.NoRoom:      "mw ps",
	submit.NotServed:   "mw worker --queue",
	submit.QueuePaused: "mw queue resume",
	submit.QueueFull:   "mw queue",
	submit.NotMet:      "mw workers",
	submit.Held:        "mw release",
	submit.InUse:       "mw ps",
	submit.RunsAlone:   "mw workers",
	submit.Limited:     "mw limit",
}
