package library

import (
	"database/sql"
	"math/big"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/parser"
)

func TestFindJSONLoss(t *testing.T) {
	type price struct {
		Currency string
		cents    int
	}
	type guarded struct {
		Count int
		mu    *sync.Mutex
		done  chan struct{}
	}
	type balance struct{ Wei big.Int }
	type ownNode struct {
		*ast.NilNode
		note string
	}
	// The types of package expr stand for those of an SDK. Source has only unexported fields.
	source, node := file.NewSource("1"), &ast.IntegerNode{Value: 1}
	node.SetLocation(file.Location{From: 1})

	for name, tt := range map[string]struct{ got, want string }{
		"own field":                {findJSONLoss(price{"EUR", 5}), "field cents"},
		"own field in a library":   {findJSONLoss(sql.Null[price]{V: price{"EUR", 5}}), "field cents"},
		"own field in an SDK":      {findJSONLoss(parser.Tree{Node: ownNode{note: "a"}}), "field note"},
		"lock and channel":         {findJSONLoss(guarded{1, new(sync.Mutex), make(chan struct{})}), ""},
		"marshalers":               {findJSONLoss([]any{time.Now(), big.NewInt(5), &balance{*big.NewInt(5)}}), ""},
		"marshaler without effect": {findJSONLoss(balance{*big.NewInt(5)}), "field abs"},
		"details of an SDK":        {findJSONLoss(&parser.Tree{Node: node, Source: source}), ""},
		"opaque value":             {findJSONLoss(source), "file.Source"},
		"opaque field":             {findJSONLoss(struct{ Source file.Source }{source}), "file.Source"},
	} {
		if !strings.Contains(tt.got, tt.want) || (tt.got == "") != (tt.want == "") {
			t.Errorf("%s: got %q, want %q", name, tt.got, tt.want)
		}
	}
}
