package option

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
)

// ResultFiles holds the paths to which --results writes one job's stdout, stderr and number.
type ResultFiles struct{ Stdout, Stderr, Seq string }

// ResultsByValue returns a job's files in the directory tree DIR/NAME/VALUE/…. A column without a name
// is named by its position.
func ResultsByValue(dir string, names, row []string) ResultFiles {
	for i, value := range row {
		name := strconv.Itoa(i + 1)
		if i < len(names) && names[i] != "" {
			name = names[i]
		}
		dir = filepath.Join(dir, fileName(name), fileName(value))
	}
	return ResultsNamed(dir + "/")
}

// ResultsNamed returns a job's files for a --results value whose placeholders have been replaced.
func ResultsNamed(name string) ResultFiles {
	if strings.HasSuffix(name, "/") {
		return ResultFiles{name + "stdout", name + "stderr", name + "seq"}
	}
	return ResultFiles{name, name + ".err", name + ".seq"}
}

// maxFileName is the length limit of a file name on common file systems.
const maxFileName = 255

// fileName escapes a value as GNU parallel does. It also keeps a value from leaving the directory,
// and keeps long values distinct.
func fileName(value string) string {
	name := strings.NewReplacer(`\`, `\\`, "/", `\_`).Replace(value)
	switch {
	case name == "", name == ".", name == "..":
		return `\` + name
	case len(name) > maxFileName:
		sum := fmt.Sprintf("-%.8x", sha256.Sum256([]byte(value)))
		return strings.ToValidUTF8(name[:maxFileName-len(sum)], "") + sum
	}
	return name
}
