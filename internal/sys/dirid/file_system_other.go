//go:build !linux && !darwin

package dirid

func kindOf(string) kind { return unknown }
