package values_test

import (
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/policy/values"
)

// This example shows the steps behind this command line:
//
//	mw each ./conv {} out/{/.}.jpg ::: in/a.png 'in/b c.png'
func Example() {
	words, inputs, err := values.SplitArgs([]string{"./conv", "{}", "out/{/.}.jpg", ":::", "in/a.png", "in/b c.png"})
	if err != nil {
		fmt.Println(err)
		return
	}
	table, err := values.Combine(inputs)
	if err != nil {
		fmt.Println(err)
		return
	}
	argv, err := values.FitArgv(words, table.Columns)
	if err != nil {
		fmt.Println(err)
		return
	}
	array, blocks, err := values.Pack(table)
	fmt.Printf("%q, %d elements, %d znode, %v\n", argv, array.Count, len(blocks), err)
	// Output: ["./conv" "{}" "out/{/.}.jpg"], 2 elements, 1 znode, <nil>
}

// This example shows the steps behind "mw each --rows runs.csv --var seed=1-2".
func ExampleCross() {
	runs, err := values.ReadRows("runs.csv", strings.NewReader("lr;note\r\n0,01;first try\r\n0,02;\r\n"))
	if err != nil {
		fmt.Println(err)
		return
	}
	seeds, err := values.ParseVar("seed=1-2")
	if err != nil {
		fmt.Println(err)
		return
	}
	table := values.Cross(runs, seeds)
	fmt.Println(table.Columns)
	for row, err := range table.Rows() {
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Printf("%q\n", row)
	}
	// Output:
	// [lr note seed]
	// ["0,01" "first try" "1"]
	// ["0,01" "first try" "2"]
	// ["0,02" "" "1"]
	// ["0,02" "" "2"]
}
