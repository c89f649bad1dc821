package internal_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// inspectSources visits the syntax of every non-test Go file under root.
func inspectSources(t *testing.T, root string, visit func(path string, n ast.Node)) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(file) {
			visit(filepath.ToSlash(path), n)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func selectedField(e ast.Expr) string {
	if s, ok := e.(*ast.SelectorExpr); ok {
		return s.Sel.Name
	}
	return ""
}

// fieldsSet names the fields that n assigns, initializes or takes the address of.
// Initializing a field from another of the same name only passes it on, and does not count.
func fieldsSet(n ast.Node) (names []string) {
	switch n := n.(type) {
	case *ast.KeyValueExpr:
		if key, ok := n.Key.(*ast.Ident); ok && key.Name != selectedField(n.Value) {
			names = append(names, key.Name)
		}
	case *ast.AssignStmt:
		for _, target := range n.Lhs {
			names = append(names, selectedField(target))
		}
	case *ast.UnaryExpr:
		if n.Op == token.AND {
			names = append(names, selectedField(n.X))
		}
	}
	return names
}

// TestOnlySimulatorSetsMutations matches fields by name, so other structs must not reuse a switch's name for another purpose.
func TestOnlySimulatorSetsMutations(t *testing.T) {
	switches := map[string]bool{}
	inspectSources(t, "core/mutation", func(_ string, n ast.Node) {
		if field, ok := n.(*ast.Field); ok {
			kind, _ := field.Type.(*ast.Ident)
			for _, name := range field.Names {
				if kind != nil && kind.Name == "bool" && name.IsExported() {
					switches[name.Name] = true
				}
			}
		}
	})
	bySimulator := 0
	for _, root := range []string{".", "../cmd"} {
		inspectSources(t, root, func(path string, n ast.Node) {
			for _, name := range fieldsSet(n) {
				switch {
				case !switches[name] || strings.HasPrefix(path, "core/mutation/"):
				case strings.HasPrefix(path, "sim/"):
					bySimulator++
				default:
					t.Errorf("%s sets %s: only the simulator and tests may disable a rule", path, name)
				}
			}
		})
	}
	if bySimulator < 50 {
		t.Errorf("only %d settings found in the simulator: the search is broken", bySimulator)
	}
}

func TestFieldsSet(t *testing.T) {
	for source, want := range map[string]string{
		"Rules{NoCut: true}":          "NoCut",
		"Rules{NoCut: cfg.Fast}":      "NoCut",
		"func() { _, r.NoCut = f() }": "NoCut",
		"flag(&r.NoCut)":              "NoCut",
		"Options{NoCut: r.NoCut}":     "",
		"!r.NoCut":                    "",
	} {
		expr, err := parser.ParseExpr(source)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for n := range ast.Preorder(expr) {
			got += strings.Join(fieldsSet(n), "")
		}
		if got != want {
			t.Errorf("%s sets %q, want %q", source, got, want)
		}
	}
}
