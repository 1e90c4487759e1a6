//go:build !linux && !darwin

package filetree

func kindOf(string) kind { return unknown }
