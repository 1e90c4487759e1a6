package guard

import (
	"bytes"
	"encoding/binary"
	"errors"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// Request describes a command to run.
type Request struct {
	Lease  uint64   // the command is killed when this lease ends; see [Launcher.Extend]
	Path   string   // absolute path of the executable
	Argv   []string // arguments, including the command name in Argv[0]
	Env    []string
	Stdin  string // path of the file to use as stdin; "" means /dev/null
	Dir    string // working directory
	Stdout string // path of the output file, which is created on the first write
	Stderr string
	Limit  int64 // maximum number of bytes written to each output file

	// Total is the disk quota, in bytes, for the output of all running commands; 0 means no quota.
	// The Share field is the number of bytes that each stream may use even if the quota is
	// exhausted.
	Total, Share int64

	// Short, if true, leaves no file for a stream of at most [ShortOutput] bytes. The
	// command's [End] holds such a stream completely.
	Short bool

	// Cgroup is the directory of the v2 cgroup in which the command starts. If it is empty, the
	// guard's cgroup is used.
	Cgroup string

	// OwnsCgroup is true if all processes in Cgroup belong to the command, and are killed when it ends. The
	// cgroup's name must be unique on the machine.
	OwnsCgroup bool

	// HasMemoryLimit is true if Cgroup limits the command's memory.
	HasMemoryLimit bool

	// RaisesOOMScore makes the OOM killer prefer the command to all other programs, unless HasMemoryLimit is set.
	RaisesOOMScore bool

	// As holds the credentials of the user that the command runs as. The guard needs the privilege
	// to switch to that user. If the field is nil, the command runs as the guard's user.
	As *syscall.Credential

	// Private starts the command with the umask 007 instead of the guard's umask.
	Private bool

	// Mask lists secret values. The guard replaces them in the output before it stores anything.
	Mask []string

	// JobWait is how long the command's background jobs may outlast its first process, unless a signal has killed that
	// process. Daemons are not awaited; see [proc.CountJobs].
	JobWait time.Duration

	Tolerance Tolerance

	id  uint64 // the command's number
	tag string // tagOf(Env)
}

// End describes how a command exited. When it is reported, all of the command's processes are dead.
type End struct {
	Code   int            // exit code, if the command was not killed by a signal
	Signal syscall.Signal // the signal that killed the command or prevented its start
	Errno  syscall.Errno  // non-zero if the command could not be started
	// GuardFault is true if Errno comes from the guard's own setup, not from executing the command.
	GuardFault bool
	Revoked    bool // the command was killed or not started because its lease had ended
	Stdout     Output
	Stderr     Output

	// GuardDied is true if the guard died, so the command's exit status is unknown. If the guard
	// died before it became ready, the Unstarted field is true too, because the command cannot have
	// run. Unstarted is also true if a shutdown has prevented the start; see [ErrShutdown].
	GuardDied bool
	Unstarted bool

	// Stuck is true if the command was sent SIGKILL but is blocked in a system call.
	Stuck bool

	// Leftovers is the number of background processes that were killed after the command had exited. It
	// does not include their children.
	Leftovers int

	// JobsFinished is true if the guard has awaited all background jobs, so that the Leftovers are daemons.
	// A guard of release 1.6.0 ignores Request.JobWait, and never sets it.
	JobsFinished bool

	// KilledCgroup is true if the guard has killed the command's cgroup, which must not be used again.
	KilledCgroup bool

	// SignalSuspected is true if the command exited soon after the guard itself received a stop signal. The command
	// may have received that signal too, so an exit code of 0 may come from its signal handler.
	SignalSuspected bool

	// Usage is zero if the command was not measured.
	Usage proc.Usage

	// These fields apply to foreground commands. Warned is true if the command received SIGTERM
	// because its lease was about to expire. Unkillable is true if some of its processes run as
	// another user and are still alive.
	Warned     bool
	Unkillable bool

	id       uint64
	finished bool // the command exited before anything had begun to stop it
}

// ErrNoInterpreter describes the case in which executing a file fails with ENOENT although the file
// exists.
var ErrNoInterpreter = errors.New("the script's interpreter does not exist; check the #! line, and check for Windows line endings")

// Output summarizes a finished output stream.
type Output struct {
	Bytes int64  // total length, including bytes that were not stored
	Tail  []byte // the last bytes of the stream
	Fault string // why the file is incomplete; "" if it is complete up to the limit

	Masked bool // a value of Request.Mask was replaced
}

// The flags of an encoded request.
const (
	requestShort = 1 << iota
	requestMask  // maskMarker and Request.Mask follow the flags
	requestPrivate
	requestOwnsCgroup
	requestMemoryLimit
	requestRaisesOOMScore
)

// jobWaitShift places Request.JobWait, in milliseconds, above the flags, where older guards ignore it.
const jobWaitShift = 16

// maskMarker is an overlong varint. It makes a guard that cannot mask reject the request, instead
// of reading the secret values as user IDs.
const maskMarker = "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"

// append encodes the request: first the fields that release 0.1.0 knows, and then
// the newer, optional fields. A guard must accept requests with and without the optional fields,
// because a running worker starts a newer guard after its executable has been replaced.
func (r *Request) append(b []byte) []byte {
	b = binary.AppendUvarint(b, r.id)
	b = binary.AppendUvarint(b, r.Lease)
	b = appendText(b, r.Path)
	b = appendTexts(b, r.Argv)
	b = appendTexts(b, r.Env)
	b = appendText(b, r.Dir)
	b = appendText(b, r.tag)
	b = appendText(b, r.Stdout)
	b = appendText(b, r.Stderr)
	b = binary.AppendVarint(b, r.Limit)

	b = appendText(b, r.Stdin)
	b = binary.AppendVarint(b, r.Total)
	b = binary.AppendVarint(b, r.Share)
	flags := bit(r.Short, requestShort) | bit(len(r.Mask) > 0, requestMask) | bit(r.Private, requestPrivate) |
		bit(r.OwnsCgroup, requestOwnsCgroup) | bit(r.HasMemoryLimit, requestMemoryLimit) |
		bit(r.RaisesOOMScore, requestRaisesOOMScore) | uint64((r.JobWait+time.Millisecond-1).Milliseconds())<<jobWaitShift
	if r.Cgroup != "" || flags != 0 || r.As != nil {
		b = appendText(b, r.Cgroup)
	}
	if flags != 0 || r.As != nil {
		b = binary.AppendUvarint(b, flags)
	}
	if len(r.Mask) > 0 {
		b = appendTexts(append(b, maskMarker...), r.Mask)
	}
	if r.As != nil {
		for _, id := range append([]uint32{r.As.Uid, r.As.Gid}, r.As.Groups...) {
			b = binary.AppendUvarint(b, uint64(id))
		}
	}
	return b
}

func (r *Request) decode(b []byte) error {
	p := payload{b: b}
	*r = Request{
		id: p.uint(), Lease: p.uint(), Path: p.text(), Argv: p.texts(), Env: p.texts(),
		Dir: p.text(), tag: p.text(), Stdout: p.text(), Stderr: p.text(), Limit: p.int(),
	}
	if len(p.b) > 0 {
		r.Stdin, r.Total, r.Share = p.text(), p.int(), p.int()
	}
	if len(p.b) > 0 {
		r.Cgroup = p.text()
	}
	if len(p.b) > 0 {
		flags := p.uint()
		r.Private, r.RaisesOOMScore = flags&requestPrivate != 0, flags&requestRaisesOOMScore != 0
		r.OwnsCgroup, r.HasMemoryLimit = flags&requestOwnsCgroup != 0, flags&requestMemoryLimit != 0
		r.JobWait = time.Duration(flags>>jobWaitShift) * time.Millisecond
		if r.Short = flags&requestShort != 0; flags&requestMask != 0 {
			p.b = bytes.TrimPrefix(p.b, []byte(maskMarker))
			r.Mask = p.texts()
		}
	}
	if len(p.b) > 0 {
		r.As = &syscall.Credential{Uid: uint32(p.uint()), Gid: uint32(p.uint())}
	}
	for len(p.b) > 0 {
		r.As.Groups = append(r.As.Groups, uint32(p.uint()))
	}
	return p.end()
}

// Bit flags that encode why the guard killed a command, and the other boolean fields of an End.
const (
	whyRevoked = 1 << iota
	whyWarned
	whyUnkillable
	whyUnstarted
	whyFinished
	stdoutMasked
	stderrMasked
	signalSuspected
	killedCgroup
	jobsFinished
)

// leftoversShift places End.Leftovers above the flags, where older workers ignore it. They would
// reject an additional field.
const leftoversShift = 16

// usageEnv names the environment variable with which an owner asks for End.Usage. Older workers would
// reject the additional fields, and older guards ignore the variable.
const usageEnv = "MW_GUARD_USAGE"

func (e *End) append(b []byte) []byte {
	b = binary.AppendUvarint(b, e.id)
	why := bit(e.Revoked, whyRevoked) | bit(e.Warned, whyWarned) | bit(e.Unkillable, whyUnkillable) |
		bit(e.Unstarted, whyUnstarted) | bit(e.finished, whyFinished) |
		bit(e.Stdout.Masked, stdoutMasked) | bit(e.Stderr.Masked, stderrMasked) | bit(e.SignalSuspected, signalSuspected) |
		bit(e.KilledCgroup, killedCgroup) | bit(e.JobsFinished, jobsFinished)
	b = binary.AppendUvarint(b, why|uint64(e.Leftovers)<<leftoversShift)
	b = binary.AppendUvarint(b, uint64(e.Errno))
	b = binary.AppendUvarint(b, bit(e.GuardFault, 1))
	b = binary.AppendVarint(b, int64(e.Code))
	b = binary.AppendVarint(b, int64(e.Signal))
	for _, o := range []*Output{&e.Stdout, &e.Stderr} {
		b = binary.AppendVarint(b, o.Bytes)
		b = appendText(b, string(o.Tail))
		b = appendText(b, o.Fault)
	}
	if e.Usage != (proc.Usage{}) {
		b = binary.AppendVarint(binary.AppendVarint(b, int64(e.Usage.CPU)), e.Usage.Memory)
	}
	return b
}

func (e *End) decode(b []byte) error {
	p := payload{b: b}
	id, why := p.uint(), p.uint()
	*e = End{
		id: id, Revoked: why&whyRevoked != 0, Warned: why&whyWarned != 0, Unkillable: why&whyUnkillable != 0, Leftovers: int(why >> leftoversShift),
		Unstarted: why&whyUnstarted != 0, finished: why&whyFinished != 0, SignalSuspected: why&signalSuspected != 0,
		Stdout: Output{Masked: why&stdoutMasked != 0}, Stderr: Output{Masked: why&stderrMasked != 0}, KilledCgroup: why&killedCgroup != 0,
		JobsFinished: why&jobsFinished != 0,
		Errno:        syscall.Errno(p.uint()), GuardFault: p.uint() != 0, Code: int(p.int()), Signal: syscall.Signal(p.int()),
	}
	for _, o := range []*Output{&e.Stdout, &e.Stderr} {
		o.Bytes = p.int()
		o.Tail = []byte(p.text())
		o.Fault = p.text()
	}
	if len(p.b) > 0 {
		e.Usage = proc.Usage{CPU: time.Duration(p.int()), Memory: p.int()}
	}
	return p.end()
}

// bit returns n if flag is set, and 0 otherwise.
func bit(flag bool, n uint64) uint64 {
	if flag {
		return n
	}
	return 0
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendTexts(b []byte, list []string) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, s := range list {
		b = appendText(b, s)
	}
	return b
}

// payload decodes a frame's payload. After a decoding error, all reads return zero values, and the
// end method returns the error.
type payload struct {
	b   []byte
	bad bool
}

func (p *payload) uint() uint64 {
	v, n := binary.Uvarint(p.b)
	p.skip(n)
	return v
}

func (p *payload) int() int64 {
	v, n := binary.Varint(p.b)
	p.skip(n)
	return v
}

func (p *payload) text() string {
	n := p.uint()
	if n > uint64(len(p.b)) {
		p.skip(0)
		return ""
	}
	s := string(p.b[:n])
	p.b = p.b[n:]
	return s
}

func (p *payload) texts() []string {
	n := p.uint()
	if n > uint64(len(p.b)) { // each string takes at least one byte
		p.skip(0)
		return nil
	}
	list := make([]string, 0, n)
	for range n {
		list = append(list, p.text())
	}
	return list
}

// skip consumes a varint of n bytes. n < 1 marks the payload as malformed.
func (p *payload) skip(n int) {
	if n < 1 {
		p.b, p.bad = nil, true
		return
	}
	p.b = p.b[n:]
}

func (p *payload) end() error {
	if p.bad || len(p.b) > 0 {
		return errFrame
	}
	return nil
}
