package testbed

import (
	"bufio"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/reference"
)

//go:embed vm_image.sh
var vmImageScript string

// vmPatience bounds a boot, each script and each wait. An emulated machine is about 20 times slower than its host.
const vmPatience = 10 * time.Minute

// vmAgent runs in the root shell that systemd starts on the second serial port. It reads one encoded script per line, and
// replies with the exit code and the encoded output.
const vmAgent = `stty raw -echo; export HOME=/root; printf '\n%s\n' agent-ready; while read -r script; do ` +
	`bash -ec "$(base64 -d <<< $script)" < /dev/null &> /run/output; echo "agent-reply $? $(base64 -w0 /run/output)"; done` + "\n"

// A VM is a Debian machine with its own kernel, clock and disk. It has 1.5 GiB of memory, no swap and no network.
// QEMU emulates it, so it needs no support for virtualization. A VM is not safe for concurrent use.
type VM struct {
	t          testing.TB
	image, dir string

	qemu    *exec.Cmd // nil while the power is off
	serial  net.Conn
	replies *bufio.Reader
}

// NewVM boots a machine that has the given files in /opt, by their names there. It skips the test unless MW_INTEROP is
// set and the user is root. The first call builds an image in the user's cache directory.
func NewVM(t testing.TB, files map[string]string) *VM {
	t.Helper()
	reference.Interop(t)
	if os.Getuid() != 0 {
		t.Skip("requires root; not tested: a host with its own kernel")
	}
	reference.Install(t, "/usr/bin/qemu-system-x86_64", "qemu-system-x86")
	reference.Install(t, "/usr/bin/qemu-img", "qemu-utils")
	vm := &VM{t: t, dir: t.TempDir()}
	vm.image = vm.buildImage()
	vm.onHost("qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", filepath.Join(vm.image, "disk"), "disk")
	archive := []string{"tar", "--create", "--dereference", "--file", "files"}
	for name, path := range files {
		vm.check(os.Symlink(path, filepath.Join(vm.dir, name)))
		archive = append(archive, name)
	}
	vm.onHost(archive...)
	t.Cleanup(vm.close)
	vm.PowerOn()
	vm.Run("tar --extract --file /dev/vdb --directory /opt; sync")
	return vm
}

// For returns the VM, whose methods now fail the given subtest. They do so until that subtest ends.
func (vm *VM) For(t testing.TB) *VM {
	parent := vm.t
	vm.t = t
	t.Cleanup(func() { vm.t = parent })
	return vm
}

// buildImage returns the directory that vm_image.sh has filled.
func (vm *VM) buildImage() string {
	vm.t.Helper()
	cache, err := os.UserCacheDir()
	vm.check(err)
	image := filepath.Join(cache, fmt.Sprintf("mw-interop-vm-%.4x", sha256.Sum256([]byte(vmImageScript))))
	if _, err := os.Stat(image); err == nil {
		return image
	}
	reference.Install(vm.t, "/usr/bin/mmdebstrap", "mmdebstrap")
	reference.Install(vm.t, "/usr/sbin/mkfs.ext4", "e2fsprogs")
	vm.check(os.MkdirAll(cache, 0o755))
	partial, err := os.MkdirTemp(cache, "mw-interop-vm-partial-")
	vm.check(err)
	vm.onHost("bash", "-c", vmImageScript, "vm_image.sh", partial)
	vm.check(os.Rename(partial, image))
	return image
}

func (vm *VM) onHost(argv ...string) {
	vm.t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = vm.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		vm.t.Fatalf("testbed: %s: %v\n%s", argv[0], err, out)
	}
}

func (vm *VM) check(err error) {
	vm.t.Helper()
	if err != nil {
		vm.t.Fatalf("testbed: virtual machine: %v", err)
	}
}

// PowerOn boots the machine, and waits until systemd has started all services.
func (vm *VM) PowerOn() {
	vm.t.Helper()
	vm.start()
	vm.Await("systemctl is-system-running | grep -E 'running|degraded'")
}

// start boots the machine, and waits until it runs scripts.
func (vm *VM) start() {
	vm.t.Helper()
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	vm.check(err)
	ours, theirs := os.NewFile(uintptr(pair[0]), "serial"), os.NewFile(uintptr(pair[1]), "serial")
	defer ours.Close()
	defer theirs.Close()
	vm.serial, err = net.FileConn(ours)
	vm.check(err)
	vm.replies = bufio.NewReader(vm.serial)

	qemu := exec.Command("qemu-system-x86_64", "-accel", "tcg", "-m", "1536M", "-nodefaults", "-display", "none", "-no-reboot",
		"-kernel", filepath.Join(vm.image, "kernel"), "-initrd", filepath.Join(vm.image, "initrd"),
		"-append", "root=/dev/vda rw quiet console=ttyS0 mitigations=off systemd.hostname=vm systemd.debug_shell=ttyS1 "+
			"systemd.mask=serial-getty@ttyS0.service systemd.default_timeout_start_sec=10min",
		"-drive", "file=disk,format=qcow2,if=virtio", "-drive", "file=files,format=raw,if=virtio,readonly=on", "-device", "virtio-rng-pci",
		"-serial", "file:console", "-chardev", "socket,id=shell,fd=3", "-serial", "chardev:shell")
	qemu.Dir, qemu.Stderr, qemu.ExtraFiles = vm.dir, os.Stderr, []*os.File{theirs}
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	vm.check(qemu.Start())
	vm.qemu = qemu
	vm.check(theirs.Close()) // so that a read fails if QEMU exits

	vm.check(vm.serial.SetDeadline(time.Now().Add(vmPatience)))
	_, err = vm.replies.ReadString('#') // the shell's prompt
	vm.check(err)
	vm.exchange(vmAgent, "agent-ready")
}

// PowerOff cuts the power. The disk loses everything that the machine's kernel has not written.
func (vm *VM) PowerOff() {
	if vm.qemu != nil {
		_ = vm.qemu.Process.Kill()
		_ = vm.qemu.Wait()
		_ = vm.serial.Close()
		vm.qemu = nil
	}
}

func (vm *VM) close() {
	defer vm.PowerOff()
	if !vm.t.Failed() {
		return
	}
	console, _ := os.ReadFile(filepath.Join(vm.dir, "console"))
	vm.t.Logf("console:\n%s", console[max(0, len(console)-4096):])
	if vm.qemu != nil {
		vm.t.Logf("journal:\n%s", vm.Try("journalctl --lines 60 --unit 'mw-*' --output cat").Stdout)
	}
}

// exchange sends a request, and returns the rest of the next line with the given prefix. If the machine does not reply,
// exchange cuts its power, so that a late reply cannot be mistaken for the next one.
func (vm *VM) exchange(request, prefix string) string {
	vm.t.Helper()
	err := vm.serial.SetDeadline(time.Now().Add(vmPatience))
	if err == nil {
		_, err = vm.serial.Write([]byte(request))
	}
	for err == nil {
		var line string
		line, err = vm.replies.ReadString('\n')
		if rest, ok := strings.CutPrefix(line, prefix); ok && err == nil {
			return strings.TrimSpace(rest)
		}
	}
	vm.PowerOff()
	vm.check(err)
	return ""
}

// Try runs a Bash script as root. The result's Stdout includes the script's stderr.
func (vm *VM) Try(script string) Result {
	vm.t.Helper()
	code, encoded, _ := strings.Cut(vm.exchange(base64.StdEncoding.EncodeToString([]byte(script))+"\n", "agent-reply "), " ")
	output, err := base64.StdEncoding.DecodeString(encoded)
	vm.check(err)
	r := Result{Stdout: string(output)}
	r.Code, err = strconv.Atoi(code)
	vm.check(err)
	return r
}

// Run runs a script that must succeed, and returns its output without the surrounding white space.
func (vm *VM) Run(script string) string {
	vm.t.Helper()
	r := vm.Try(script)
	if r.Code != 0 {
		vm.t.Fatalf("%s\n%v", script, r)
	}
	return strings.TrimSpace(r.Stdout)
}

// Await repeats a script until it succeeds, and returns its output like [VM.Run].
func (vm *VM) Await(script string) string {
	vm.t.Helper()
	for deadline := time.Now().Add(vmPatience); time.Now().Before(deadline); <-time.After(time.Second) {
		if r := vm.Try(script); r.Code == 0 {
			return strings.TrimSpace(r.Stdout)
		}
	}
	return vm.Run(script)
}
