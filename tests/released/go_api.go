// Prints the public API of the Go SDK, one entry per line.
//
//	go run go_api.go SDK_DIRECTORY
package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"log"
	"os"
	"os/exec"
	"sort"
	"strings"
)

const module = "github.com/raftsman/raftsman/sdk/go"

func main() {
	var entries []string
	packages := importer.ForCompiler(token.NewFileSet(), "gc", openExportData)
	for _, path := range []string{module, module + "/raftsmantest"} {
		imported, err := packages.Import(path)
		if err != nil {
			log.Fatal(err)
		}
		for _, name := range imported.Scope().Names() {
			if object := imported.Scope().Lookup(name); object.Exported() {
				entries = append(entries, describe(imported.Name()+"."+name, object)...)
			}
		}
	}
	sort.Strings(entries)
	// Go versions differ in how they print the empty interface.
	fmt.Println(strings.ReplaceAll(strings.Join(entries, "\n"), "interface{}", "any"))
}

// openExportData compiles a package and opens the compiler's description of it.
func openExportData(path string) (io.ReadCloser, error) {
	command := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path)
	command.Dir, command.Stderr = os.Args[1], os.Stderr
	file, err := command.Output()
	if err != nil {
		return nil, err
	}
	return os.Open(strings.TrimSpace(string(file)))
}

func describe(path string, object types.Object) []string {
	switch object := object.(type) {
	case *types.TypeName:
		return describeType(path, object.Type())
	case *types.Const:
		return []string{fmt.Sprintf("%s const %s = %s", path, format(object.Type()), object.Val().ExactString())}
	case *types.Var:
		return []string{path + " var " + format(object.Type())}
	default:
		return []string{path + " " + format(object.Type())}
	}
}

func describeType(path string, declared types.Type) []string {
	var entries []string
	if structure, ok := declared.Underlying().(*types.Struct); ok {
		entries = append(describeFields(path, structure), path+" type struct")
	} else {
		// An interface is a single entry, because a new method breaks its implementations.
		entries = []string{path + " type " + format(declared.Underlying())}
	}
	if named, ok := declared.(*types.Named); ok && named.TypeParams().Len() > 0 {
		entries = append(entries, path+" type parameters "+formatTypeParameters(named.TypeParams()))
	}
	methods, valueMethods := types.NewMethodSet(types.NewPointer(declared)), types.NewMethodSet(declared)
	for i := 0; i < methods.Len(); i++ {
		if method := methods.At(i).Obj(); method.Exported() {
			receiver := "pointer"
			if valueMethods.Lookup(nil, method.Name()) != nil {
				receiver = "value"
			}
			entries = append(entries, fmt.Sprintf("%s.%s %s method %s", path, method.Name(), receiver, format(method.Type())))
		}
	}
	return entries
}

func describeFields(path string, structure *types.Struct) (entries []string) {
	for i := 0; i < structure.NumFields(); i++ {
		field := structure.Field(i)
		if field.Exported() {
			entries = append(entries, fmt.Sprintf("%s.%s field %s", path, field.Name(), format(field.Type())))
		}
		if embedded, ok := field.Type().Underlying().(*types.Struct); ok && field.Embedded() {
			entries = append(entries, describeFields(path, embedded)...)
		}
	}
	return entries
}

// format prints a type. It omits a function's parameter names, because callers do not depend on them.
func format(value types.Type) string {
	signature, ok := value.(*types.Signature)
	if !ok {
		return types.TypeString(value, (*types.Package).Name)
	}
	plain := types.NewSignatureType(nil, nil, nil, unnamed(signature.Params()), unnamed(signature.Results()), signature.Variadic())
	text := types.TypeString(plain, (*types.Package).Name)
	return "func" + formatTypeParameters(signature.TypeParams()) + strings.TrimPrefix(text, "func")
}

func formatTypeParameters(list *types.TypeParamList) string {
	if list.Len() == 0 {
		return ""
	}
	parameters := make([]string, list.Len())
	for i := range parameters {
		parameters[i] = format(list.At(i)) + " " + format(list.At(i).Constraint())
	}
	return "[" + strings.Join(parameters, ", ") + "]"
}

func unnamed(tuple *types.Tuple) *types.Tuple {
	variables := make([]*types.Var, tuple.Len())
	for i := range variables {
		variables[i] = types.NewParam(token.NoPos, nil, "", tuple.At(i).Type())
	}
	return types.NewTuple(variables...)
}
