package raftsman_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func withoutLayout(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestGuideCodeIsCompiled(t *testing.T) {
	source, blocks := "", 0
	for _, file := range append(must(filepath.Glob("example*_test.go")), must(filepath.Glob("recipes/*.go"))...) {
		source += withoutLayout(string(must(os.ReadFile(file))))
	}
	for _, page := range must(filepath.Glob("docs/*.md")) {
		for _, block := range regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(must(os.ReadFile(page))), -1) {
			if blocks++; !strings.Contains(source, withoutLayout(block[1])) {
				t.Errorf("%s has code that is in no example or recipe:\n%s", page, block[1])
			}
		}
	}
	equal(t, blocks > 0, true)
}

func TestEveryExportedNameIsDocumented(t *testing.T) {
	for _, name := range append(must(filepath.Glob("*.go")), must(filepath.Glob("raftsmantest/*.go"))...) {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		files := token.NewFileSet()
		file := must(parser.ParseFile(files, name, nil, parser.ParseComments))
		ast.FileExports(file)
		require := func(node ast.Node, hasComment bool) {
			if !hasComment {
				t.Errorf("%s has no doc comment", files.Position(node.Pos()))
			}
		}
		ast.Inspect(file, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.FuncDecl:
				require(node, node.Doc != nil || hasPrivateReceiver(node))
				return false
			case *ast.GenDecl:
				require(node, node.Doc != nil || node.Tok == token.IMPORT)
			case *ast.StructType:
				for _, field := range node.Fields.List {
					require(field, field.Doc != nil || field.Comment != nil || len(field.Names) == 0)
				}
			}
			return true
		})
	}
}

func hasPrivateReceiver(function *ast.FuncDecl) (isPrivate bool) {
	if function.Recv != nil {
		ast.Inspect(function.Recv.List[0].Type, func(node ast.Node) bool {
			if name, ok := node.(*ast.Ident); ok && !name.IsExported() {
				isPrivate = true
			}
			return true
		})
	}
	return isPrivate
}
