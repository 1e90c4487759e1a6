package notation

import (
	"strconv"
	"strings"
)

// ParseGPUShare parses a share of one GPU from 0.001 to 0.999, and returns it in thousandths. It drops
// further digits, so that three shares of 0.3333 fit on one GPU.
func ParseGPUShare(text string) (thousandths int64, ok bool) {
	digits, ok := strings.CutPrefix(strings.TrimPrefix(text, "0"), ".")
	if !ok || strings.Trim(digits, "0123456789") != "" {
		return 0, false
	}
	thousandths, _ = strconv.ParseInt((digits + "000")[:3], 10, 64)
	return thousandths, thousandths > 0
}
