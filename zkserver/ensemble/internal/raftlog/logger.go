package raftlog

import (
	"fmt"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3"
)

// A Logger adapts zerolog to Raft's logger interface. It logs Raft's info messages at debug level,
// and Raft's debug messages at trace level.
type Logger struct{ Log zerolog.Logger }

var _ raft.Logger = Logger{}

func (r Logger) log(e *zerolog.Event, text func() string) {
	if e.Enabled() {
		e.Str("op", text()).Msg("raft")
	}
}

func (r Logger) Debug(v ...any) { r.log(r.Log.Trace(), func() string { return fmt.Sprint(v...) }) }
func (r Logger) Debugf(f string, v ...any) {
	r.log(r.Log.Trace(), func() string { return fmt.Sprintf(f, v...) })
}
func (r Logger) Info(v ...any) { r.log(r.Log.Debug(), func() string { return fmt.Sprint(v...) }) }
func (r Logger) Infof(f string, v ...any) {
	r.log(r.Log.Debug(), func() string { return fmt.Sprintf(f, v...) })
}
func (r Logger) Warning(v ...any) { r.log(r.Log.Warn(), func() string { return fmt.Sprint(v...) }) }
func (r Logger) Warningf(f string, v ...any) {
	r.log(r.Log.Warn(), func() string { return fmt.Sprintf(f, v...) })
}
func (r Logger) Error(v ...any) { r.log(r.Log.Error(), func() string { return fmt.Sprint(v...) }) }
func (r Logger) Errorf(f string, v ...any) {
	r.log(r.Log.Error(), func() string { return fmt.Sprintf(f, v...) })
}

// Raft calls the methods below when an invariant is broken. The member must then stop rather than
// diverge from the other members.

func (r Logger) Fatal(v ...any)            { panic(fmt.Sprint(v...)) }
func (r Logger) Fatalf(f string, v ...any) { panic(fmt.Sprintf(f, v...)) }
func (r Logger) Panic(v ...any)            { panic(fmt.Sprint(v...)) }
func (r Logger) Panicf(f string, v ...any) { panic(fmt.Sprintf(f, v...)) }
