package worker

import (
	"errors"
	"fmt"
	"os"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/internal/gpu"
)

// ErrOffers is wrapped by the error that [New] returns for an invalid [Config].Offers or GPUs.
var ErrOffers = errors.New("worker: offers")

// findGPUs detects the GPUs that tasks may use and stores their count in c.Offers.
func (c Config) findGPUs() (*gpu.Pool, error) {
	devices, err := gpu.Find("/", os.LookupEnv, gpu.Wanted{Count: int(c.Offers[task.GPUs]), IDs: c.GPUs})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrOffers, err)
	}
	delete(c.Offers, task.GPUs)
	if n := len(devices.IDs); n > 0 {
		c.Offers[task.GPUs] = int64(n)
	}
	return gpu.NewPool(devices), nil
}

// takeGPUs allocates the whole GPUs or the share of a GPU that a task needs.
func takeGPUs(pool *gpu.Pool, needs task.Amounts) (gpu.Devices, bool) {
	if share := needs[task.MilliGPUs]; share > 0 {
		return pool.TakeShare(share)
	}
	return pool.Take(needs[task.GPUs])
}

// hideGPUs returns a sorted environment in which CUDA and ROCm find no devices.
func hideGPUs(env []string) []string {
	return dedupEnv(append(env, "CUDA_VISIBLE_DEVICES=", "ROCR_VISIBLE_DEVICES="))
}
