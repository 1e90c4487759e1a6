package gpu

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// fakeRoot creates a root directory from a map of file names to contents.
func fakeRoot(t *testing.T, files map[string]string) (root string) {
	t.Helper()
	root = t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestFind(t *testing.T) {
	const nodes = "sys/class/kfd/kfd/topology/nodes/"
	const gpus = "proc/driver/nvidia/gpus/"
	with := func(files map[string]string, more ...string) map[string]string {
		files = maps.Clone(files)
		for _, entry := range more {
			name, text, _ := strings.Cut(entry, "=")
			files[name] = text
		}
		return files
	}
	information := func(minor, excluded string) string {
		return "/information=Model: \t\t NVIDIA A100\nDevice Minor: \t " + minor + "\nGPU Excluded:\t " + excluded + "\n"
	}
	const hostDev = "proc/self/mounts=udev /dev devtmpfs rw 0 0\n"
	driver := with(map[string]string{}, hostDev+"tmpfs /dev tmpfs rw 0 0\n",
		gpus+"0000:3b:00.0"+information("1", "No"), gpus+"0000:5e:00.0"+information("0", "No"), gpus+"0000:af:00.0"+information("2", "No"))
	inContainer := with(driver, "dev/nvidiactl", "dev/nvidia2")
	nvidia := with(inContainer, "dev/nvidia0", "dev/nvidia1")
	topology := with(map[string]string{}, nodes+"0/gpu_id=0\n", nodes+"0/properties=drm_render_minor 0\n",
		nodes+"1/gpu_id=41934\n", nodes+"1/properties=simd_count 440\ndrm_render_minor 128\n",
		nodes+"2/gpu_id=8254\n", nodes+"2/properties=simd_count 440\ndrm_render_minor 129\n")
	amd := with(topology, "dev/kfd", "dev/dri/renderD128", "dev/dri/renderD129")
	both := maps.Clone(nvidia)
	maps.Copy(both, amd)

	tests := []struct {
		name  string
		files map[string]string
		env   map[string]string
		want  Wanted
		gives string // the expected NAME=value
		err   string
	}{
		{name: "none"},
		{name: "NVIDIA", files: nvidia, gives: "CUDA_VISIBLE_DEVICES=0,1,2"},
		{name: "NVIDIA, one in a container", files: inContainer, gives: "CUDA_VISIBLE_DEVICES=0"},
		{name: "AMD", files: amd, gives: "ROCR_VISIBLE_DEVICES=0,1"},
		{name: "NVIDIA, container without device files", files: driver},
		{name: "NVIDIA, host before the device files are created", files: with(driver, hostDev), gives: "CUDA_VISIBLE_DEVICES=0,1,2"},
		{name: "NVIDIA, one is excluded", files: with(nvidia, gpus+"0000:3b:00.0"+information("1", "Yes")), gives: "CUDA_VISIBLE_DEVICES=0,1"},
		{name: "NVIDIA, device file without a GPU", files: with(inContainer, "dev/nvidia7"), gives: "CUDA_VISIBLE_DEVICES=0"},
		{name: "AMD, container without device files", files: topology},
		{name: "AMD, container without /dev/kfd", files: with(topology, "dev/dri/renderD128")},
		{name: "AMD, one in a container", files: with(topology, "dev/kfd", "dev/dri/renderD129"), gives: "ROCR_VISIBLE_DEVICES=0"},
		{name: "AMD, hidden by CUDA's variable", files: amd, env: map[string]string{"CUDA_VISIBLE_DEVICES": "1"}, gives: "ROCR_VISIBLE_DEVICES=1"},
		{name: "AMD, HIP's variable overrides CUDA's", files: amd, env: map[string]string{"CUDA_VISIBLE_DEVICES": "1", "HIP_VISIBLE_DEVICES": "0"}, gives: "ROCR_VISIBLE_DEVICES=0"},
		{name: "AMD under Slurm", files: amd, env: map[string]string{"CUDA_VISIBLE_DEVICES": "1", "ROCR_VISIBLE_DEVICES": "1"}, gives: "ROCR_VISIBLE_DEVICES=1"},
		{name: "both", files: both, gives: "CUDA_VISIBLE_DEVICES=0,1,2"},
		{name: "both, AMD's chosen", files: both, env: map[string]string{"ROCR_VISIBLE_DEVICES": "1"}, gives: "ROCR_VISIBLE_DEVICES=1"},

		{name: "some are hidden", files: nvidia, env: map[string]string{"CUDA_VISIBLE_DEVICES": "2,1"}, gives: "CUDA_VISIBLE_DEVICES=2,1"},
		{name: "a wrong number ends the list", files: nvidia, env: map[string]string{"CUDA_VISIBLE_DEVICES": "2,-1,1"}, gives: "CUDA_VISIBLE_DEVICES=2"},
		{name: "by UUID", files: nvidia, env: map[string]string{"CUDA_VISIBLE_DEVICES": "GPU-8932f937,MIG-1b"}, gives: "CUDA_VISIBLE_DEVICES=GPU-8932f937,MIG-1b"},
		{name: "all are hidden", files: nvidia, env: map[string]string{"CUDA_VISIBLE_DEVICES": ""}},
		{name: "Slurm gives none", files: nvidia, env: map[string]string{"CUDA_VISIBLE_DEVICES": "NoDevFiles"}},
		{name: "HIP counts what ROCr leaves", files: amd, env: map[string]string{"ROCR_VISIBLE_DEVICES": "1,0", "HIP_VISIBLE_DEVICES": "0"}, gives: "ROCR_VISIBLE_DEVICES=1"},
		{name: "variable without devices", env: map[string]string{"CUDA_VISIBLE_DEVICES": "0"}},

		{name: "by count", want: Wanted{Count: 2}, gives: "CUDA_VISIBLE_DEVICES=0,1"},
		{name: "AMD by count", files: amd, want: Wanted{Count: 1}, gives: "ROCR_VISIBLE_DEVICES=0"},
		{name: "these", files: nvidia, want: Wanted{IDs: []string{"0", "2"}}, gives: "CUDA_VISIBLE_DEVICES=0,2"},
		{name: "none wanted", files: nvidia, want: Wanted{IDs: []string{}}},
		{name: "count among visible devices", files: nvidia, env: map[string]string{"CUDA_VISIBLE_DEVICES": "2,1"}, want: Wanted{Count: 1}, gives: "CUDA_VISIBLE_DEVICES=2"},
		{name: "count among visible devices, none detected", env: map[string]string{"CUDA_VISIBLE_DEVICES": "5,7"}, want: Wanted{Count: 1}, gives: "CUDA_VISIBLE_DEVICES=5"},
		{name: "count exceeds visible devices", files: nvidia, env: map[string]string{"CUDA_VISIBLE_DEVICES": "2"}, want: Wanted{Count: 2}, err: "2 GPUs requested, but CUDA_VISIBLE_DEVICES allows only 1"},
		{name: "a hidden one", files: nvidia, env: map[string]string{"CUDA_VISIBLE_DEVICES": "2"}, want: Wanted{IDs: []string{"0"}}, err: "GPU 0 requested, but CUDA_VISIBLE_DEVICES hides it"},
		{name: "no ID", want: Wanted{IDs: []string{"1", "a"}}, err: `"a" is neither the number nor the UUID of a GPU`},
		{name: "one twice", want: Wanted{IDs: []string{"1", "1"}}, err: "GPU 1 is listed twice"},
	}
	for _, tt := range tests {
		lookup := func(name string) (string, bool) { value, ok := tt.env[name]; return value, ok }
		d, err := Find(fakeRoot(t, tt.files), lookup, tt.want)
		if text := errorText(err); text != tt.err {
			t.Errorf("%s: error %q, want %q", tt.name, text, tt.err)
		}
		if err != nil {
			continue
		}
		want := map[string]string{}
		if name, value, ok := strings.Cut(tt.gives, "="); ok {
			want[name] = value
			if name == "CUDA_VISIBLE_DEVICES" {
				want["CUDA_DEVICE_ORDER"] = "PCI_BUS_ID"
			}
		}
		if got := d.Environ(); !maps.Equal(got, want) {
			t.Errorf("%s: %v, want %v", tt.name, got, want)
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func TestPoolGivesEachDeviceToOneTask(t *testing.T) {
	p := NewPool(Devices{IDs: []string{"0", "1", "3"}, variable: cudaVisible})
	take := func(n int64, want string) Devices {
		t.Helper()
		d, ok := p.Take(n)
		if got := strings.Join(d.IDs, ","); got != want || ok != (want != "" || n == 0) {
			t.Errorf("Take(%d) = %q, %v, want %q", n, got, ok, want)
		}
		return d
	}
	take(0, "")
	first := take(1, "0")
	take(2, "1,3")
	take(1, "")
	p.Return(first)
	take(2, "")
	take(1, "0")

	var none *Pool
	if _, ok := none.Take(1); ok {
		t.Error("Take(1) succeeded on a nil Pool")
	}
	if _, ok := none.Take(0); !ok {
		t.Error("Take(0) failed on a nil Pool")
	}
	none.Return(Devices{})
}

// A device has one name on its host, whatever its number in a container and whether it is listed by its UUID.
func TestIdentify(t *testing.T) {
	files := map[string]string{
		"proc/driver/nvidia/gpus/0000:3b:00.0/information": "GPU UUID: GPU-aaaa-1\nDevice Minor: 0\n",
		"proc/driver/nvidia/gpus/0000:5e:00.0/information": "GPU UUID: GPU-bbbb-2\nDevice Minor: 1\n",
		"dev/nvidia1": "",
	}
	d, err := Find(fakeRoot(t, files), func(string) (string, bool) { return "", false }, Wanted{})
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]string{"0": "nvidia1", "GPU-bbbb-2": "nvidia1", "GPU-bb": "nvidia1", "MIG-cccc": "MIG-cccc"} {
		if name, isDetected := d.identify(id); name != want || !isDetected {
			t.Errorf("identify(%q) = %q, %v; want %q, true", id, name, isDetected, want)
		}
	}
	if _, isDetected := d.identify("1"); isDetected {
		t.Error("a device that was only declared counts as detected")
	}
}
