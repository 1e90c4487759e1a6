package taskstore

import (
	"context"
	"fmt"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

type znodeMap map[string]string

func (m znodeMap) Get(_ context.Context, path string) ([]byte, coordinator.Stat, error) {
	data, exists := m[path]
	if !exists {
		return nil, coordinator.Stat{}, coordinator.ErrNoNode
	}
	return []byte(data), coordinator.Stat{}, nil
}

func TestEarlyWarningsOfMixedVersions(t *testing.T) {
	id := task.Seq(1).TaskID()
	const list = `[{"code":"condition","message":"a"}]`
	for want, znodes := range map[string]znodeMap{
		"[]":              {},
		"[{condition a}]": {WarningPath(id): "a", warningListPath(id): list},
		"[{other a}]":     {WarningPath(id): "a"},
		"[{other b; a}]":  {WarningPath(id): "b; a", warningListPath(id): list},
	} {
		got, err := ReadEarlyWarnings(t.Context(), znodes, id)
		if err != nil || fmt.Sprint(got.List) != want {
			t.Errorf("%v: got %v, %v; want %s", znodes, got.List, err, want)
		}
		if ops := got.Adding(id, got.List...); ops != nil {
			t.Errorf("%v: the same warnings are written again", znodes)
		}
	}
}
