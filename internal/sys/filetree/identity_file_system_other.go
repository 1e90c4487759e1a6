//go:build !linux && !darwin

package filetree

import "errors"

func bootID() ([]byte, error) { return nil, errors.ErrUnsupported }

func kindOf(string) kind { return unknown }
