//go:build !linux

package rawio

import (
	"errors"
	"time"
)

// NewTimer returns [errors.ErrUnsupported], because a Timer requires Linux.
func NewTimer() (*Timer, error) { return nil, errors.ErrUnsupported }

func setTimer(uintptr, time.Duration) {}
