package task

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// maxOrderKey is the maximum length of [Spec].OrderKey, in bytes.
const maxOrderKey = 200

func (s *Spec) validateOrderKey() error {
	switch {
	case s.OrderKey == "" && s.OrderContinue:
		return errors.New("task: spec: order-continue requires order-key")
	case s.OrderKey == "":
		return nil
	case len(s.OrderKey) > maxOrderKey || strings.ContainsFunc(s.OrderKey, unicode.IsControl):
		return fmt.Errorf("task: spec: order-key %.40q must have at most %d bytes and no control characters", s.OrderKey, maxOrderKey)
	case s.Array != nil || s.AwaitsItems():
		return errors.New("task: spec: an array cannot have an order-key, because its elements run in any order: submit separate tasks")
	case s.Workflow != nil:
		return errors.New("task: spec: a workflow cannot have an order-key: set it on its steps")
	case s.Nodes > 1 || s.Control != "":
		return errors.New("task: spec: a multi-node task or control request cannot have an order-key")
	}
	return nil
}
