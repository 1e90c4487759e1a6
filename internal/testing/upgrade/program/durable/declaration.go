package main

import (
	"os"

	"github.com/mwqueue/mw"
)

// deployedOptions returns the options of the function fulfil. It was recorded without the declaration. With DECLARE=1,
// the worker stands for a later deploy that adds only the declaration.
func deployedOptions() []mw.Option {
	if os.Getenv("DECLARE") == "1" {
		return []mw.Option{mw.Durable()}
	}
	return nil
}
