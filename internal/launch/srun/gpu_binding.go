package srun

import (
	"cmp"
	"fmt"
	"math/bits"
	"strconv"
	"strings"
)

// A gpuBinding is a parsed --gpu-bind option. It selects the GPUs that each rank sees, among the step's
// GPUs on its node. The zero value selects nothing.
type gpuBinding struct {
	kind  string
	count int      // of per_task and single
	masks []uint64 // of map_gpu and mask_gpu, by local ID; the list repeats
}

// readGPUBinding parses --gpu-bind, or else the option or variable that implies it.
func readGPUBinding(line CommandLine, getenv func(string) string) (b gpuBinding, err error) {
	text := line.Options["gpu-bind"]
	for entry := range strings.SplitSeq(line.Options["tres-bind"], "+") {
		if rule, ok := strings.CutPrefix(entry, "gres/gpu:"); ok {
			text = cmp.Or(text, rule)
		}
	}
	text = cmp.Or(text, getenv("SLURM_GPU_BIND"))
	if perGPU := cmp.Or(line.Options["ntasks-per-gpu"], getenv("SLURM_NTASKS_PER_GPU")); text == "" && perGPU != "" {
		text = "single:" + perGPU
	}
	kind, argument, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(text, "verbose"), ","), ":")
	ok := false
	switch b.kind = kind; kind {
	case "", "none", "closest":
		ok = true
	case "per_task", "single":
		b.count, err = strconv.Atoi(argument)
		ok = err == nil && b.count > 0 && b.count <= maxRanks
	case "map_gpu", "mask_gpu":
		b.masks, ok = parseGPUList(argument, kind == "mask_gpu")
	}
	if !ok {
		return b, fmt.Errorf("--gpu-bind is %.40q, want closest, none, per_task:N, single:N, map_gpu:LIST or mask_gpu:LIST", text)
	}
	return b, nil
}

// parseGPUList parses a list of GPU numbers or hexadecimal masks, such as "0*2,1".
func parseGPUList(list string, hasMasks bool) (masks []uint64, ok bool) {
	for entry := range strings.SplitSeq(list, ",") {
		value, repeat, _ := strings.Cut(entry, "*")
		times, err := strconv.Atoi(cmp.Or(repeat, "1"))
		if err != nil || times < 1 || times > maxRanks-len(masks) {
			return nil, false
		}
		mask, err := strconv.ParseUint(strings.TrimPrefix(value, "0x"), 16, 64)
		if !hasMasks {
			mask, err = strconv.ParseUint(value, 10, 6)
			mask = 1 << mask
		}
		if err != nil || mask == 0 {
			return nil, false
		}
		for range times {
			masks = append(masks, mask)
		}
	}
	return masks, true
}

// check returns an error if the binding names a GPU beyond the given number per node.
func (b gpuBinding) check(gpus int) error {
	for _, mask := range b.masks {
		if gpus > 0 && bits.Len64(mask) > gpus {
			return fmt.Errorf("--gpu-bind names GPU %d, but the step has only %d per node", bits.Len64(mask)-1, gpus)
		}
	}
	return nil
}

// pick returns the GPUs for one of a node's ranks. The list of GPUs must not be empty. mw knows no
// topology, so "closest" divides the GPUs evenly.
func (b gpuBinding) pick(gpus []int, local, ranks int) (own []int) {
	switch n := len(gpus); b.kind {
	case "closest":
		first := local * n / ranks
		return gpus[first:max((local+1)*n/ranks, first+1)]
	case "single":
		return gpus[local/b.count%n:][:1]
	case "per_task":
		for i := range min(b.count, n) {
			own = append(own, gpus[(local*b.count+i)%n])
		}
		return own
	case "map_gpu", "mask_gpu":
		own = []int{}
		for i, gpu := range gpus {
			if b.masks[local%len(b.masks)]>>i&1 != 0 {
				own = append(own, gpu)
			}
		}
		return own
	}
	return gpus
}
