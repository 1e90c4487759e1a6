//go:build !linux

package boottime

import "time"

// Now returns the current time in nanoseconds.
func Now() int64 { return time.Now().Round(0).UnixNano() }

// An Alarm wakes one goroutine at an absolute time. It has no Close method and lasts until the
// process exits.
type Alarm struct{ timer *time.Timer }

// NewAlarm returns an alarm that is not set.
func NewAlarm() (*Alarm, error) {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return &Alarm{t}, nil
}

// Set schedules the alarm for the given time, on the same clock as [Now]. It replaces any earlier
// setting.
func (a *Alarm) Set(at int64) error {
	a.timer.Reset(time.Duration(at - Now()))
	return nil
}

// Wait blocks until the alarm has fired.
func (a *Alarm) Wait() error {
	<-a.timer.C
	return nil
}
